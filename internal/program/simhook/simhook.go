// Package simhook connects the two halves of "heddle sim". Package sdktest has the simulated engine, but may neither
// export its server nor import the engine's checks of messages. The command has those checks. This package has no state of its own.
package simhook

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/rules/kinds"
)

// Config has the settings of a simulated engine. All fields must be set.
type Config struct {
	// Now is the time at which its clock starts.
	Now time.Time
	// HandlerTimeout is how long it waits for an attempt, in real time.
	HandlerTimeout time.Duration
	// Prepare checks a request, or an item of one, as an engine with these stored kinds would. It then
	// rewrites the message into the form that the Go SDK sends, which is the only one that sdktest reads.
	Prepare func(message proto.Message, stored *kinds.Table) error
	Logger  *slog.Logger
}

// NewHandler returns the API of a new simulated engine. Package sdktest sets it when it is initialized.
var NewHandler func(ctx context.Context, config Config) http.Handler

package api

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// These bound the fields that the requests of several services have.
const (
	maxPageSize     = 500
	defaultPageSize = 50
	maxCards        = 2000 // in the graph view
	defaultCards    = 400
	maxFilterStates = 16
)

// checkPageSize returns the page size of a request, or the default if it is 0.
func checkPageSize(size int32) (int32, error) {
	if size == 0 {
		return defaultPageSize, nil
	}
	return size, wire.Between("page_size", size, 1, maxPageSize)
}

// checkStates checks the list of states by which a request filters.
func checkStates(states []heddlev1.State) error {
	if len(states) > maxFilterStates {
		return wire.Invalid("states", "%d states are over the limit of %d", len(states), maxFilterStates)
	}
	for _, s := range states {
		if _, known := heddlev1.State_name[int32(s)]; !known || s == heddlev1.State_STATE_UNSPECIFIED {
			return wire.Invalid("states", "%d is not a state", int32(s))
		}
	}
	return nil
}

// durationOrDefault checks a duration in a request. It returns fallback if the duration is unset or 0.
func durationOrDefault(field string, d *durationpb.Duration, fallback, limit time.Duration) (time.Duration, error) {
	duration, err := wire.Duration(field, d, limit)
	if duration == 0 {
		duration = fallback
	}
	return duration, err
}

// withAuditNote checks the note of a command, and puts it into the context. The store writes it
// into the audit log from there.
func withAuditNote(ctx context.Context, request interface{ GetNote() string }) (context.Context, error) {
	return access.WithNote(ctx, request.GetNote()), wire.Note("note", request.GetNote())
}

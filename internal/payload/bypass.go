package payload

import (
	"log/slog"
	"sync/atomic"
)

// bypassNeedsWarning is true from the making of a client with codecs until the next warning. It is global, because a
// submission in a transaction needs no client, and without one it knows neither codecs nor a logger.
var bypassNeedsWarning atomic.Bool

// NoteClientWithCodecs records for WarnOfBypass that this program encodes payloads.
func NoteClientWithCodecs() { bypassNeedsWarning.Store(true) }

// WarnOfBypass is called for a submission without a client. It warns once if the program has a client with codecs.
func WarnOfBypass() {
	if bypassNeedsWarning.Swap(false) {
		slog.Default().Warn("a submission in a transaction is stored unencrypted, although this program has codecs; " +
			"set Options.Client of sdkpgx or sdksql to the client that has the codecs")
	}
}

package sdkmail

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// firstRejection is the first reply for which any worker has postponed an email. It is stored as a step of the job, so
// that it survives restarts.
type firstRejection struct {
	At    time.Time `json:"at"`
	Reply string    `json:"reply"` // a shortHash, because a reply may quote the email
	// isNew is set if the step was stored for the present rejection.
	isNew bool
}

// storeFirstRejection stores r unless the email has been rejected before, and returns the first rejection. Where no step
// can be stored, as in a flow, it returns what this worker remembers.
func (d *handover) storeFirstRejection(ctx context.Context, r rejection) firstRejection {
	remembered := firstRejection{At: r.first}
	a := attempt.From(ctx)
	if a == nil || a.Backend == nil || a.Lease.GetFlow() || d.trial {
		return remembered
	}
	life, err := a.Life(ctx) // steps survive a manual retry, but the time limit must begin again
	if err != nil {
		return remembered
	}
	isNew := false
	name := fmt.Sprintf("first rejection %s/%d", shortHash(d.Rcpts[0]), life)
	first, err := heddle.Step(ctx, name, func(context.Context) (firstRejection, error) {
		isNew = true
		return firstRejection{At: r.at, Reply: shortHash(r.reply)}, nil
	})
	if err != nil {
		return remembered
	}
	first.isNew = isNew
	return first
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:4])
}

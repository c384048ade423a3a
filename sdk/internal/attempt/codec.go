package attempt

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
)

// maxUnmeasuredBytes is the size up to which a value is too small to be worth encoding only to learn its size.
const maxUnmeasuredBytes = 512

// After an error of a codec or a decline, a job is snoozed for a tenth of its age, within these bounds.
const (
	minUnreadSnooze = time.Second
	maxUnreadSnooze = time.Minute
)

// StoredBytes returns the size of a value as the engine's limits count it.
func (a *Attempt) StoredBytes(value []byte) int {
	if a.MeasureStored == nil || len(value) <= maxUnmeasuredBytes {
		return len(value)
	}
	return a.MeasureStored(value)
}

// SnoozeIfCodecFailed turns an error of a codec into a snooze, unless the handler has chosen an ending itself. It returns other
// errors as they are. The job is not to blame, so it keeps its attempts for a worker that has the key, or until the store is back.
func (a *Attempt) SnoozeIfCodecFailed(err error) error {
	if !Is(err, payload.ErrCodec) || ControlOf(err) != nil {
		return err
	}
	return &ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: a.snoozeByAge(), Err: err}
}

// snoozeByAge returns how long a job waits before it is offered again, after a worker could not read it.
func (a *Attempt) snoozeByAge() time.Duration {
	age := time.Since(time.UnixMicro(a.Lease.GetCreatedUs()))
	return min(max(age/10, minUnreadSnooze), maxUnreadSnooze)
}

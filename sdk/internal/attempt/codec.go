package attempt

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
)

// maxUnmeasuredBytes is the size up to which a value is too small to be worth encoding only to learn its size.
const maxUnmeasuredBytes = 512

// After an error of a codec, a job is snoozed for a tenth of its age, within these bounds.
const (
	minCodecSnooze = time.Second
	maxCodecSnooze = time.Minute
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
	age := time.Since(time.UnixMicro(a.Lease.GetCreatedUs()))
	return &ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: min(max(age/10, minCodecSnooze), maxCodecSnooze), Err: err}
}

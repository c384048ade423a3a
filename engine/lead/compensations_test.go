package lead

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/uid"
)

func TestRepairWaitsAnHourForOneAttempt(t *testing.T) {
	const never = -1
	for _, c := range []struct {
		name string
		// at returns the job's row in a minute, and whether the job is running.
		at        func(minute int) (store.AwaitedJob, bool)
		overdueAt int
	}{
		{"running", func(int) (store.AwaitedJob, bool) { return store.AwaitedJob{}, true }, 60},
		{"snoozing", func(minute int) (store.AwaitedJob, bool) { return store.AwaitedJob{Turn: int32(minute / 10)}, false }, 70},
		{"in backoff", func(int) (store.AwaitedJob, bool) { return store.AwaitedJob{Attempt: 9}, false }, never},
		{"running after a backoff", func(minute int) (store.AwaitedJob, bool) { return store.AwaitedJob{Attempt: 9}, minute >= 100 }, 160},
		{"failing slowly", func(minute int) (store.AwaitedJob, bool) {
			return store.AwaitedJob{Attempt: int16(minute / 50), Turn: int32(minute / 50)}, true
		}, never},
	} {
		attempts, job, overdueAt := awaitedAttempts{}, uid.Job{Node: 1}, never
		for minute := 0; minute < 300 && overdueAt == never; minute++ {
			row, isRunning := c.at(minute)
			now := time.Unix(int64(60*minute), 0)
			if len(attempts.update(map[uid.Job]store.AwaitedJob{job: row}, func(uid.Job) bool { return isRunning }, now)) > 0 {
				overdueAt = minute
			}
		}
		if overdueAt != c.overdueAt {
			t.Errorf("%s: the wait ends in minute %d, want %d", c.name, overdueAt, c.overdueAt)
		}
	}
}

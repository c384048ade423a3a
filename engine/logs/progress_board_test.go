package logs

import (
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// After the log has gone back, the attempt that runs has a lower number than the one that was lost.
func TestProgressOfTheLeaseThatStands(t *testing.T) {
	const lost, stands = 500, 20
	job := uid.Job{Workflow: uid.Workflow{1}, Node: 1}
	b := progressBoard{leaseOf: func(uid.Job) (uint64, bool) { return stands, true }}
	news := func(lease uint64, ended bool) []model.News {
		return []model.News{{Job: job, JobNews: &heddlev1.JobNews{Lease: &heddlev1.HeldLease{Lease: lease}, Progress: &heddlev1.JobProgress{Done: 1}, Ended: ended}}}
	}
	b.update(news(lost, false), 1)
	b.update(news(stands, false), 2)
	b.update(news(lost, true), 3)
	b.removeEnded(news(lost, true))
	if got := b.runs[job.Workflow][job.Node].lease; got != stands {
		t.Errorf("the board shows the progress of lease %d, want %d", got, stands)
	}
}

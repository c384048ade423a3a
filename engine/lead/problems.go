package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/internal/problems"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// problemsInterval is how often the leader checks which problems have begun or ended.
const problemsInterval = 10 * time.Second

// watchProblems submits a job when a problem begins or ends, if the configuration names one.
func (l *Leader) watchProblems(ctx context.Context) {
	if l.cfg.Problems == nil || !pace.Wait(ctx, nil, problemsInterval) {
		return
	}
	var watch problems.Watch
	repeatEvery(ctx, l.newLoop("problem notifications").asChore(), problemsInterval, func(ctx context.Context) error { return l.ReportProblems(ctx, &watch) })
}

// ReportProblems checks once which problems have begun or ended, and submits the jobs that report them. watch carries
// the state from one call to the next.
func (l *Leader) ReportProblems(ctx context.Context, watch *problems.Watch) error {
	reign, leading := l.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	mark := l.node.Begin()
	submitted, err := l.cfg.Problems.Look(ctx, reign, watch)
	l.afterSubmit(mark, submitted)
	return err
}

package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/internal/problems"
	"github.com/heddle-io/heddle/internal/pace"
)

// problemPace is how often the leader looks for problems to tell of.
const problemPace = 10 * time.Second

// tellProblems submits a job when a problem begins or ends, if the configuration names one.
func (w *Leader) tellProblems(ctx context.Context) {
	if w.cfg.Problems == nil || !pace.Wait(ctx, nil, problemPace) {
		return
	}
	var watch problems.Watch
	every(ctx, w.loop("messages about problems").asChore(), problemPace, func(ctx context.Context) error { return w.TellProblems(ctx, &watch) })
}

// TellProblems looks once.
func (w *Leader) TellProblems(ctx context.Context, watch *problems.Watch) error {
	reign, leading := w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	mark := w.node.Begin()
	done, err := w.cfg.Problems.Look(ctx, reign, watch)
	w.submitted(mark, done)
	return err
}

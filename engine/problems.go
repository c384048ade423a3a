package engine

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/heddle-io/heddle/engine/internal/problems"
	"github.com/heddle-io/heddle/engine/model"
)

// ProblemJob is a job that tells somebody of a problem. See "Being told" in OPERATIONS.md.
type ProblemJob struct {
	// Kind is required: "http" or "smtp" for the ready-made worker, or a kind of your own.
	Kind string `json:"kind"`
	// Queue is "default" if it is empty.
	Queue string `json:"queue"`
	// Args are the job's arguments. Their strings may have placeholders, such as
	// ${problem.title}, ${problem.text} and ${problem.link}. If empty, the arguments are
	// an object with the values of all placeholders.
	Args json.RawMessage `json:"args"`
}

func (c Config) problemJob() (*problems.Job, error) {
	return problems.NewJob(c.OnProblem.Kind, c.OnProblem.Queue, c.OnProblem.Args, c.sizeLimits())
}

func (c Config) validateOnProblem(fault func(format string, args ...any)) {
	if c.OnProblem == nil {
		return
	}
	if _, err := c.problemJob(); err != nil {
		fault("OnProblem: %w", err)
	}
	if c.PublicURL == "" && c.Listen == "" {
		fault("OnProblem: its messages link to the admin page, whose address is not known; set PublicURL")
	}
}

// newProblemNotifier returns what tells of problems, or nil if the configuration names no job.
func (e *Engine) newProblemNotifier() (teller *problems.Teller, err error) {
	if e.cfg.OnProblem != nil {
		teller = &problems.Teller{Store: e.store, Pool: e.pg.Read, Find: func(ctx context.Context) (*model.Problems, error) {
			return e.views.Problems(ctx, model.ProblemSearch{Serves: statusAdapter{e}.Serves, WithoutKey: problems.Key})
		}}
		teller.Job, err = e.cfg.problemJob()
		if err == nil {
			teller.Job.Page = cmp.Or(e.cfg.PublicURL, e.URL()+e.cfg.Prefix)
		}
	}
	return teller, err
}

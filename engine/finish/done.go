package finish

import (
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// flush writes the ends of a group, once it is known which jobs are done already.
func (f *flusher) flush(reign model.Reign, group []*item, finishes []model.Finish) ([]model.Flushed, model.Effects, error) {
	if err := f.applyDoneInTx(group, finishes); err != nil {
		return nil, model.Effects{}, err
	}
	return f.c.cfg.Store.Flush(f.c.ctx, reign, finishes)
}

// applyDoneInTx looks for jobs that a handler has finished in a transaction of its own. They
// have succeeded with the result from there, whatever the present attempt came to. Only
// workers that do such things, lost ones and jobs that would fail are worth a look.
func (f *flusher) applyDoneInTx(group []*item, finishes []model.Finish) error {
	var jobs []uid.Job
	for i := range finishes {
		e := &finishes[i]
		if e.Round == nil && (group[i].end.Done || e.Ending == model.EndLost || !e.WillRetry && e.Ending != model.EndSucceeded) {
			jobs = append(jobs, e.Job)
		}
	}
	if len(jobs) == 0 {
		return nil
	}
	done, err := f.c.cfg.Done(f.c.ctx, jobs)
	if err != nil || len(done) == 0 {
		return err
	}
	for i := range finishes {
		e := &finishes[i]
		if result, ok := done[e.Job]; ok {
			e.Ending, e.WillRetry, e.Result, e.Error, e.Delay, e.Wait = model.EndSucceeded, false, result, "", 0, 0
		}
	}
	return nil
}

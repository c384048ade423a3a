package finish

import (
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// flush writes the ends of a group in one transaction. It first corrects those that applyDoneInTx finds.
func (f *flusher) flush(reign model.Reign, group []*item, finishes []model.Finish) ([]model.Flushed, model.Effects, error) {
	if err := f.applyDoneInTx(group, finishes); err != nil {
		return nil, model.Effects{}, err
	}
	return f.c.cfg.Store.Flush(f.c.ctx, reign, finishes)
}

// applyDoneInTx finds the jobs that a handler has finished in a database transaction of its own. It turns their ends
// into successes with the result of that transaction, however the present attempt has ended.
//
// To save a read in most flushes, it only checks a job if its worker says that it may be done, if the worker was
// lost, or if the job would end without success.
func (f *flusher) applyDoneInTx(group []*item, finishes []model.Finish) error {
	var jobs []uid.Job
	for i := range finishes {
		e := &finishes[i]
		endsWithoutSuccess := !e.WillRetry && e.Ending != model.EndSucceeded
		if e.Round == nil && (group[i].end.MayBeDoneInTx || e.Ending == model.EndLost || endsWithoutSuccess) {
			jobs = append(jobs, e.Job)
		}
	}
	if len(jobs) == 0 {
		return nil
	}
	done, err := f.c.cfg.FindDoneInTx(f.c.ctx, jobs)
	if err != nil || len(done) == 0 {
		return err
	}
	for i := range finishes {
		e := &finishes[i]
		if result, ok := done[e.Job]; ok {
			e.Ending = model.EndSucceeded
			e.Result = result
			e.Error = ""
			e.ErrorCodes = ""
			e.WillRetry = false
			e.Delay = 0
			e.WaitTimeout = 0
		}
	}
	return nil
}

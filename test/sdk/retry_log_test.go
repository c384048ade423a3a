package sdk

import (
	"context"
	"errors"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestTheLogSaysHowToRetryOmittedJobs(t *testing.T) {
	p := open(t)
	broken := heddle.NewKind[int, int]("broken", noSecondTry)
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		broken.Do(w, func(context.Context, int) error { return errors.New("down") })
	})
	wf := heddle.NewWorkflow("import")
	wf.Batch("optional", heddle.BatchOptions{Tolerance: heddle.Count(1)}).Add(broken.Job(1))
	wf.Add(broken.Job(2))
	run := p.submit(wf)
	p.ends(run, heddle.Failed)
	client := p.configured(heddle.ClientConfig{Logger: p.log.logger()})
	must(client.Run(run.ID()).Retry(p.ctx, heddle.RetryOptions{Recommended: true}))
	if len(p.log.with("1 tolerated failure", "call Run.Retry with that job's Path")) != 1 {
		t.Errorf("the log lacks the remedy: %s", p.log.with("retry"))
	}
}

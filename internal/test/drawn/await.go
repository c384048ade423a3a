package drawn

import (
	"context"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// otherResult is what the other run that ends returns.
const otherResult = 7

func (c *Case) other() heddle.Kind[heddle.None, int] {
	return heddle.NewKind[heddle.None, int](c.prefix + "other")
}

func (c *Case) registerOther(w heddle.Registry) {
	c.other().Handle(w, func(context.Context, heddle.None) (int, error) { return otherResult, nil })
}

// submitOthers submits the runs that the flow may await: one that ends after a sleep, and one that outlasts the case.
func (c *Case) submitOthers() {
	c.endingRun = c.stage.SubmitOther(c.other().Job(heddle.None{}, heddle.JobOptions{Delay: c.stage.SleepTime()}))
	c.endlessRun = c.stage.SubmitOther(c.other().Job(heddle.None{}, heddle.JobOptions{Delay: 1000 * time.Hour}))
}

// await plays one of three uses of Await, which the id of the statement chooses.
func (r *round) await(s *statement, turn string) error {
	named := heddle.EndedOptions{Name: s.name + turn}
	switch s.id % 3 {
	case 0: // the end of the flow has to withdraw it
		r.c.other().Await(r.f, r.c.endlessRun, named)
	case 1:
		wait := r.c.other().Await(r.f, r.c.endlessRun, named)
		r.f.First(s.name+"?", wait, heddle.For(r.c.stage.SleepTime()))
		r.c.mayStore(r)
		wait.Cancel()
		if _, err := wait.Get(); err == nil && !r.dry {
			r.c.violated("%q has succeeded before the other run has ended", named.Name)
		}
	default:
		result, err := r.c.other().Await(r.f, r.c.endingRun, named).Get()
		if err == nil && result != otherResult && !r.dry {
			r.c.violated("%q has read the result %d", named.Name, result)
		}
		return err
	}
	return nil
}

package admin

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// People see what a job that fails has done already, in the inspector and on the page of the
// job. Results are for those who may see them.
func TestSteps(t *testing.T) {
	t.Parallel()
	var hidden atomic.Bool // from browsers
	s := newSite(t, func(c *engine.Config) {
		c.Authorize = func(r *http.Request) (string, engine.Role, error) {
			if hidden.Load() && r.Header.Get("Sec-Fetch-Mode") != "" {
				return "eve", engine.RoleViewer, nil
			}
			return "ada", engine.RoleOperator, nil
		}
		c.HidePayloads = true
	})
	order := heddle.NewKind[string, heddle.None]("order", heddle.JobOptions{Name: "order", Retry: &heddle.Retry{Attempts: 1}})
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{})
	order.Do(w, func(ctx context.Context, _ string) error {
		type receipt struct {
			Number string `json:"number"`
			Cents  int64  `json:"cents"`
		}
		_, err := heddle.Step(ctx, "charge the card", func(context.Context) (receipt, error) { return receipt{"R-2026-117", 12345678901234567}, nil })
		if err == nil {
			_, err = heddle.Step(ctx, "reserve the parcel/<b>A-1</b>", func(context.Context) (heddle.None, error) { return heddle.None{}, nil })
		}
		return errors.Join(err, errors.New("the mail server is away"))
	})
	s.works(w)
	wf := heddle.NewWorkflow("orders")
	wf.Add(order.Job("A-1"))
	wf.Add(order.Job("A-2", heddle.JobOptions{Name: "another"}))
	r := s.submit(wf)
	s.ended(r, heddle.Failed)
	p := open(t, s.url, "/workflows/"+r.ID()+"?sel=1", wide)
	p.sees("Steps", "charge the card", "reserve the parcel/<b>A-1</b>", `{"number":"R-2026-117","cents":12345678901234567}`)
	p.settled()
	p.accessible()
	p.picture("inspector-steps")
	p.visit("/jobs/" + r.ID() + "/1")
	p.sees("Steps", "charge the card", "R-2026-117")
	p.settled()
	p.accessible()
	p.picture("job-steps")
	p.dress(narrow.inTheDark())
	p.settled()
	p.picture("job-steps-narrow-dark")
	hidden.Store(true)
	p.visit("/jobs/" + r.ID() + "/1")
	p.sees("charge the card", "You are not allowed to see arguments and results.")
	p.misses("R-2026-117")
}

package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestWorkThatWaitsForNewerCode(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	type newer struct{ Cents int }
	heddle.NewKind[partArgs, heddle.None]("refund").Versioned().Do(s.worker, func(context.Context, partArgs) error { return nil })
	heddle.NewKind[int, newer]("quote").Handle(s.worker, func(context.Context, int) (newer, error) { return newer{490}, nil })
	sell := heddle.NewFlowKind[int, heddle.None]("sell").Versioned()
	sell.Do(s.worker, func(f *heddle.Flow, _ int) error {
		f.Undo(func() error { return nil })
		_, err := heddle.NewKind[int, partArgs]("quote").Versioned().Run(f, 1)
		f.Sleep("rest", time.Hour)
		return err
	})
	works(t, s.worker)
	const why = `this worker does not know the field "Cents"`
	for key, job := range map[string]heddle.Job{
		"refund": heddle.NewKind[newer, heddle.None]("refund").Job(newer{490}, heddle.JobOptions{Unique: "refund"}),
		"sell":   sell.Job(1, heddle.JobOptions{Unique: "sell"}),
	} {
		if _, err := s.client.Submit(t.Context(), job); err != nil {
			t.Fatal(err)
		}
		s.until("status", key+" waits for newer code")
		s.until("status", why)
		s.until("status", "if you added it, deploy the new workers; if you removed it, add .Versioned(")
		s.until("show "+key, "  waits for newer code: "+why)
		s.until("show "+key, "deploy code that knows")
		s.until("explain "+key, "deploy code that knows")
		shown := s.line("show "+key).out + s.line("explain "+key).out
		for _, wrong := range []string{"roll ", "dismiss", "advice"} {
			if strings.Contains(shown, wrong) {
				t.Errorf("%s: the output contains %q:\n%s", key, wrong, shown)
			}
		}
	}
	s.want(s.line("cancel --unique refund"), exitDone)
	s.want(s.line("cancel --unique sell"), exitDone, "the cancellation is pending", "newer code")
	s.want(s.line("dismiss --unique sell"), exitRefused, "cannot be dismissed", "with force")
	s.want(s.line("cancel --unique sell --force --yes"), exitDone)
	s.until("show sell", "cancelled, undo skipped")
}

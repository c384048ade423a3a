package sdk

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// receipt is what a payment provider answers.
type receipt struct {
	Number int
	Key    string
}

// provider charges cards, and counts how often it was asked.
type provider struct {
	mu   sync.Mutex
	keys []string
}

func (p *provider) charge(ctx context.Context) (receipt, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = append(p.keys, heddle.StepKey(ctx))
	return receipt{len(p.keys), heddle.StepKey(ctx)}, nil
}

func (p *provider) asked() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.keys)
}

var charge = heddle.NewKind[string, receipt]("m.order", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Millisecond}}})

// A card is charged once, whatever happens to the job behind that: failures, a pause, the
// retry of a job that had failed. Only who asks for it has it charged again, under the same
// key.
func TestStepRunsOnce(t *testing.T) {
	p := openShared(t)
	var bank provider
	tries := 0
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		charge.Handle(w, func(ctx context.Context, _ string) (receipt, error) {
			paid, err := heddle.Step(ctx, "charge", bank.charge)
			if err != nil {
				return paid, err
			}
			tries++
			switch tries {
			case 2:
				return paid, heddle.Snooze(time.Millisecond)
			case 1, 3, 4, 5:
				return paid, errors.New("the mail server is away")
			}
			return paid, nil
		})
	})
	run := p.submit(charge.Job("A-1"))
	p.ends(run, heddle.Failed) // the tries 1 to 3
	if _, err := run.Retry(p.ctx, heddle.RetryOptions{}); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Failed)
	if keys := bank.asked(); len(keys) != 1 || keys[0] == "" {
		t.Fatalf("charged %d times: %q", len(keys), keys)
	}
	steps, err := run.Steps(p.ctx, "")
	if err != nil || len(steps) != 1 || steps[0].Name != "charge" || !strings.Contains(string(steps[0].Result), `"Number":1`) {
		t.Errorf("what people see of a failed job: %+v, %v", steps, err)
	}
	if _, err := run.Retry(p.ctx, heddle.RetryOptions{Fresh: true}); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
	keys := bank.asked()
	if len(keys) != 2 || keys[0] != keys[1] {
		t.Errorf("charged again with a fresh retry: %q", keys)
	}
	if paid, err := charge.ResultOf(p.ctx, run, ""); err != nil || paid.Number != 2 {
		t.Errorf("result: %v, %v", paid, err)
	}
	steps, err = run.Steps(p.ctx, "")
	if err != nil || len(steps) != 1 || len(steps[0].Result) > 0 || steps[0].StoredAt.IsZero() {
		t.Errorf("what people see of a job that succeeded: %+v, %v", steps, err)
	}
}

// Mistakes end a step at once, and say what to do.
func TestStepMistakes(t *testing.T) {
	p := openWith(t, func(c *engine.Config) { c.MaxBody = 1000 })
	never := func(context.Context) (int, error) { t.Error("the step runs"); return 0, nil }
	one := func(context.Context) (int, error) { return 1, nil }
	if _, err := heddle.Step(p.ctx, "x", never); !errors.Is(err, heddle.ErrNotInHandler) || !strings.Contains(err.Error(), "pass the context that the handler was given") {
		t.Errorf("outside a handler: %v", err)
	}
	mistakes := []struct {
		name string
		do   func(ctx context.Context) error
		want string
	}{
		{"no name", func(ctx context.Context) error { _, err := heddle.Step(ctx, "", never); return err }, "name: empty"},
		{"long name", func(ctx context.Context) error {
			_, err := heddle.Step(ctx, strings.Repeat("x", 201), never)
			return err
		}, "name: 201 bytes, but at most 200 are allowed"},
		{"twice", func(ctx context.Context) error {
			if _, err := heddle.Step(ctx, "page", one); err != nil {
				return err
			}
			_, err := heddle.Step(ctx, "page", never)
			return err
		}, `step "page": this attempt already used the step name; give each step a unique name (in a loop, include the item, such as "page/7")`},
		{"at once", func(ctx context.Context) error {
			_, err := heddle.Step(ctx, "outer", func(ctx context.Context) (int, error) { return heddle.Step(ctx, "outer", never) })
			return err
		}, "this attempt already used the step name"},
		{"cannot be written", func(ctx context.Context) error {
			_, err := heddle.Step(ctx, "f", func(context.Context) (func(), error) { return func() {}, nil })
			return err
		}, "its result cannot be stored: json: unsupported type: func()"},
		{"cannot be read", func(ctx context.Context) error {
			_, err := heddle.Step(ctx, "e", func(context.Context) (error, error) { return &url.Error{Op: "get"}, nil })
			return err
		}, "its result cannot be stored: json: cannot unmarshal"},
		{"too large", func(ctx context.Context) error {
			_, err := heddle.Step(ctx, "l", func(context.Context) (string, error) { return strings.Repeat("x", 1000), nil })
			return err
		}, `step "l" has run, but its result is not stored: step.result: 1002 bytes are over the limit of 1000`},
	}
	kind := heddle.NewKind[int, heddle.None]("m.mistake", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		kind.Do(w, func(ctx context.Context, i int) error { return mistakes[i].do(ctx) })
	})
	for i, m := range mistakes {
		_, err := kind.Call(p.ctx, p.c, i)
		if err == nil || !strings.Contains(err.Error(), m.want) {
			t.Errorf("%s: %v, want %s", m.name, err, m.want)
		}
	}
}

// A stored result that today's type cannot hold is no reason to do the work again.
func TestStepOfAnotherType(t *testing.T) {
	p := openShared(t)
	first := true
	kind := heddle.NewKind[heddle.None, heddle.None]("m.typed", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Millisecond}}})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		kind.Do(w, func(ctx context.Context, _ heddle.None) error {
			if first {
				first = false
				_, err := heddle.Step(ctx, "charge", func(context.Context) (string, error) { return "r-7", nil })
				return errors.Join(err, errors.New("later"))
			}
			_, err := heddle.Step(ctx, "charge", func(context.Context) (int, error) { t.Error("charged again"); return 0, nil })
			return err
		})
	})
	const want = `step "charge": the result stored by an earlier attempt does not fit the type int: json: cannot unmarshal string into Go value of type int; change the type back, or give the step another name to run it again`
	if _, err := kind.Call(p.ctx, p.c, heddle.None{}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

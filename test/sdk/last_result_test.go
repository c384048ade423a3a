package sdk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// openWithRoles starts an engine that hides payloads. The place's client is an operator, and secrets has a token for each role.
func openWithRoles(t *testing.T, codecs ...heddle.Codec) (p *place, secrets map[engine.Role]string, dsn string) {
	t.Parallel()
	secrets = map[engine.Role]string{}
	var file []string
	for _, role := range []engine.Role{engine.RoleOperator, engine.RoleWorker, engine.RoleViewer, engine.RoleSubmitter} {
		secret, line, err := engine.NewToken(fmt.Sprint(role), role)
		if err != nil {
			t.Fatal(err)
		}
		secrets[role] = secret
		file = append(file, line)
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(strings.Join(file, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	p = openWith(t, func(c *engine.Config) {
		dsn = c.Postgres
		c.Tokens, c.HidePayloads, c.AllowOrigins = tokens, true, []string{"https://shop.example"}
	})
	p.c = p.configured(heddle.ClientConfig{Token: secrets[engine.RoleOperator], Codecs: codecs})
	return p, secrets, dsn
}

// configured returns another client of the engine.
func (p *place) configured(cfg heddle.ClientConfig) *heddle.Client {
	p.t.Helper()
	cfg.Addrs = []string{p.addr}
	cfg.Logger = p.log.logger()
	c, err := heddle.NewClient(cfg)
	p.noError(err)
	p.t.Cleanup(c.Close)
	return c
}

func (p *place) noError(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

var (
	nightJob    = heddle.NewKind[string, string]("night")
	nightFlow   = heddle.NewFlowKind[int, string]("night")
	nightReport = heddle.NewKind[int, heddle.None]("night-report")
)

// nights records what the runs of a schedule get as their last results. Whatever asks in the second run fails.
type nights struct {
	mu     sync.Mutex
	number int
	got    []string
}

func (n *nights) note(last string, err error) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if errors.Is(err, heddle.ErrInvalid) {
		last = "ambiguous"
	}
	last = strings.TrimSpace(last)
	n.got = append(n.got, fmt.Sprintf("%d:%s", n.number, last))
	if n.number == 2 {
		return "", heddle.NoRetry(errors.New("a bad night"))
	}
	return fmt.Sprintf("%2000s%d", last, n.number), err // large enough for the table of payloads
}

func (n *nights) register(w heddle.Registry) {
	nightJob.Handle(w, func(ctx context.Context, suffix string) (string, error) {
		result, err := n.note(nightJob.LastResult(ctx))
		return result + suffix, err
	})
	nightReport.Do(w, func(ctx context.Context, _ int) error {
		_, err := n.note(nightJob.LastResult(ctx))
		return err
	})
	nightFlow.Handle(w, func(f *heddle.Flow, laps int) (string, error) {
		if laps < 0 {
			return "of a child", nil
		}
		last, lastErr := heddle.RunStep(f, "last", nightFlow.LastResult)
		if _, err := nightFlow.Run(f, -1); err != nil {
			return "", err
		}
		result, err := n.note(last, lastErr)
		if laps > 0 {
			return "", nightFlow.Again(laps - 1)
		}
		return result, err
	})
}

func (n *nights) play(night func()) string {
	for number := 1; number <= 4; number++ {
		n.mu.Lock()
		n.number = number
		n.mu.Unlock()
		night()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	got := slices.Compact(slices.Sorted(slices.Values(n.got)))
	n.got = nil
	return strings.Join(got, " ")
}

// The worker has a worker's token, and payloads are encrypted.
func TestLastResult(t *testing.T) {
	codec := encryption(t, "a", "a")
	p, secrets, _ := openWithRoles(t, codec)
	var n nights
	type renamed struct{ Cursor int }
	p.workWith(p.configured(heddle.ClientConfig{Token: secrets[engine.RoleWorker], Codecs: []heddle.Codec{codec}}), func(w heddle.Registry) {
		n.register(w)
		heddle.NewKind[int, map[string]int]("renamed").Handle(w, func(ctx context.Context, _ int) (map[string]int, error) {
			if _, err := heddle.NewKind[int, renamed]("renamed").LastResult(ctx); err != nil {
				return nil, heddle.NoRetry(err)
			}
			return map[string]int{"Offset": 7}, nil
		})
	})
	graph := func(tolerance heddle.Tolerance, jobs ...heddle.Job) heddle.Work {
		w := heddle.NewWorkflow("night")
		batch := w.Batch("all", heddle.BatchOptions{Tolerance: tolerance})
		for _, job := range jobs {
			batch.Add(job)
		}
		return w
	}
	named := func(name string) heddle.Job { return nightJob.Job(name, heddle.JobOptions{Name: name}) }
	put := func(name string, work heddle.Work) {
		p.noError(p.c.PutSchedule(p.ctx, heddle.Schedule{Name: name, Cron: "@daily", Start: time.Now().AddDate(1, 0, 0), Work: work}))
	}
	trigger := func(name string) (*heddle.Run, heddle.Outcome) {
		run, err := p.c.TriggerSchedule(p.ctx, name)
		p.noError(err)
		outcome, err := run.Wait(p.ctx)
		p.noError(err)
		return run, outcome
	}
	const usual = "1: 2:1 3:1 4:13"
	for name, c := range map[string]struct {
		work heddle.Work
		want string
	}{
		"job":         {nightJob.Job(""), usual},
		"flow":        {nightFlow.Job(0), usual},
		"chain":       {nightFlow.Job(2), usual},
		"nested-flow": {graph(heddle.Percent(0), nightFlow.Job(1, heddle.JobOptions{Name: "x"})), usual},
		"other-kind":  {graph(heddle.Percent(0), nightJob.Job(""), nightReport.Job(0)), usual},
		"tolerated":   {graph(heddle.Percent(100), nightJob.Job("")), usual},
		"two-names":   {graph(heddle.Percent(0), named("a"), named("b")), "1: 2:1a 2:1b 3:1a 3:1b 4:1a3a 4:1b3b"},
		"no-names":    {graph(heddle.Percent(0), nightJob.Job("a"), nightJob.Job("b")), "1: 2:ambiguous 3:ambiguous 4:ambiguous"},
	} {
		put(name, c.work)
		if got := n.play(func() { trigger(name) }); got != c.want {
			t.Errorf("%s on an engine: %s, want %s", name, got, c.want)
		}
		e := sdktest.New(t)
		n.register(e)
		e.PutSchedule(heddle.Schedule{Name: name, Cron: "@daily", Work: c.work})
		if got := n.play(func() { e.Advance(24 * time.Hour) }); got != c.want {
			t.Errorf("%s in sdktest: %s, want %s", name, got, c.want)
		}
	}

	put("renamed", heddle.NewKind[int, int]("renamed").Job(0))
	first, _ := trigger("renamed")
	_, withRenamedField := trigger("renamed")
	p.noError(first.Delete(p.ctx))
	if _, afterDelete := trigger("renamed"); withRenamedField != heddle.Failed || afterDelete != heddle.Succeeded {
		t.Errorf("with a renamed field: %v; after the delete of that result: %v", withRenamedField, afterDelete)
	}
	if _, err := nightJob.Call(p.ctx, p.c, ""); err == nil || !strings.Contains(err.Error(), "was not started by a schedule") {
		t.Errorf("without a schedule: %v", err)
	}
	if _, err := nightJob.LastResult(p.ctx); !errors.Is(err, heddle.ErrNotInHandler) {
		t.Errorf("outside a handler: %v", err)
	}
}

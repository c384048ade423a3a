package sdk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// jobsOf collects a list.
func jobsOf(ctx context.Context, c *heddle.Client, f heddle.JobFilter) (jobs []*heddle.JobStatus, err error) {
	for j, err := range c.Jobs(ctx, f) {
		if err != nil {
			return jobs, err
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

func (p *place) jobs(f heddle.JobFilter) []*heddle.JobStatus {
	p.t.Helper()
	jobs, err := jobsOf(p.ctx, p.c, f)
	if err != nil {
		p.t.Fatal(err)
	}
	return jobs
}

// operated awaits the end of an operation.
func (p *place) operated(op *heddle.Operation, err error) *heddle.OperationStatus {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	s, err := p.c.Operation(op.ID()).Wait(p.ctx)
	if err != nil {
		p.t.Fatal(err)
	}
	return s
}

func TestListJobs(t *testing.T) {
	p := open(t)
	mail := heddle.NewKind[string, heddle.None]("mail", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	idle := heddle.NewKind[int, heddle.None]("idle")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		mail.Do(w, func(_ context.Context, to string) error {
			if strings.HasPrefix(to, "bad") {
				return fmt.Errorf("no mailbox %q", to[:4])
			}
			return nil
		})
	})
	long := "bad1" + strings.Repeat("x", 5000) // not stored in the row of its job
	failed := p.submit(mail.Job(long, heddle.JobOptions{Key: "k", Tenant: "acme", Tags: []string{"vip"}, Uses: []string{"smtp/a"}, Unique: "u", Priority: 3}))
	p.ends(failed, heddle.Failed)
	wf := heddle.NewWorkflow("campaign")
	wf.Add(mail.Job("good1", heddle.JobOptions{Name: "letter"}))
	wf.Batch("mails").Add(mail.Job("good2"))
	campaign := p.submit(wf)
	p.ends(campaign, heddle.Succeeded)
	retryable := p.submit(mail.Job("bad2", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Hour}}}))
	for len(p.jobs(heddle.JobFilter{States: []heddle.State{heddle.StateRetryable}})) == 0 { // each turn asks the engine
	}

	letter, member, lone, again := campaign.ID()+"/1", campaign.ID()+"/3", failed.ID()+"/1", retryable.ID()+"/1"
	tomorrow := time.Now().Add(24 * time.Hour)
	for _, c := range []struct {
		filter heddle.JobFilter
		want   []string
	}{
		{heddle.JobFilter{}, []string{again, member, letter, lone}},
		{heddle.JobFilter{Kind: "mail", Queue: "default", To: tomorrow}, []string{again, member, letter, lone}},
		{heddle.JobFilter{States: []heddle.State{heddle.StateFailed, heddle.StateRetryable}}, []string{again, lone}},
		{heddle.JobFilter{Error: "MAILBOX no"}, []string{again, lone}},
		{heddle.JobFilter{ErrorLike: "no mailbox …"}, []string{again, lone}},
		{heddle.JobFilter{Args: "good"}, []string{member, letter}},
		{heddle.JobFilter{WorkflowID: campaign.ID()}, []string{member, letter}},
		{heddle.JobFilter{WorkflowID: campaign.ID(), Batch: 2}, []string{member}},
		{heddle.JobFilter{EndedTo: tomorrow}, []string{member, letter, lone}},
		{heddle.JobFilter{Name: "letter"}, []string{letter}},
		{heddle.JobFilter{ID: member}, []string{member}},
		{heddle.JobFilter{Key: "k"}, []string{lone}},
		{heddle.JobFilter{Tenant: "acme"}, []string{lone}},
		{heddle.JobFilter{Tag: "vip"}, []string{lone}},
		{heddle.JobFilter{Uses: "smtp/a"}, []string{lone}},
		{heddle.JobFilter{Unique: "u"}, []string{lone}},
		{heddle.JobFilter{Kind: "other"}, nil},
		{heddle.JobFilter{Queue: "other"}, nil},
		{heddle.JobFilter{From: tomorrow}, nil},
		{heddle.JobFilter{EndedFrom: tomorrow}, nil},
	} {
		var got []string
		for _, j := range p.jobs(c.filter) {
			got = append(got, j.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v, want %v", c.filter, got, c.want)
		}
	}

	all := p.jobs(heddle.JobFilter{})
	if j := all[3]; string(j.Args) != `"`+long+`"` || j.Error != `no mailbox "bad1"` || j.State != heddle.StateFailed || j.Kind != "mail" || j.Queue != "default" ||
		j.Key != "k" || j.Tenant != "acme" || !slices.Equal(j.Tags, []string{"vip"}) || !slices.Equal(j.Uses, []string{"smtp/a"}) || j.Unique != "u" ||
		j.Priority != 3 || j.Attempt != 1 || j.MaxAttempts != 1 || j.WorkflowID != failed.ID() || j.CreatedAt.IsZero() || j.StartedAt.IsZero() || j.FinishedAt.IsZero() {
		t.Errorf("the job that has failed: %.80v", *j)
	}
	if j := all[0]; j.Error != `no mailbox "bad2"` || j.State != heddle.StateRetryable || !j.RunAt.After(j.CreatedAt) || !j.FinishedAt.IsZero() {
		t.Errorf("the job that waits for an attempt: %+v", j)
	}
	if j := all[1]; j.Workflow != "campaign" || j.Node != 3 || j.Batch != 2 || all[2].Name != "letter" {
		t.Errorf("the member of a batch: %+v", j)
	}

	for want, f := range map[string]heddle.JobFilter{
		`"FAILED" is not a state`: {States: []heddle.State{"FAILED"}}, `"" is not a state`: {States: []heddle.State{""}}, "batch: -1": {Batch: -1},
		"without a workflow_id": {Batch: 2}, `"seven"`: {WorkflowID: "seven"}, "must be UTF-8": {Kind: "\xff"}, "filter.tag is empty": {Tag: " "},
	} {
		if _, err := jobsOf(p.ctx, p.c, f); !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", f, err, want)
		}
	}

	wf = heddle.NewWorkflow("pages")
	for i := range 450 {
		wf.Add(idle.Job(i))
	}
	p.submit(wf)
	jobs := p.jobs(heddle.JobFilter{Kind: "idle"})
	for i, j := range jobs {
		if string(j.Args) != fmt.Sprint(449-i) {
			t.Fatalf("job %d of the list has the arguments %s", i, j.Args)
		}
	}
	if len(jobs) != 450 {
		t.Errorf("%d of 450 jobs", len(jobs))
	}
	for range p.c.Jobs(p.ctx, heddle.JobFilter{}) {
		break
	}
}

func TestRetryAndCancelJobs(t *testing.T) {
	p := open(t)
	mail := heddle.NewKind[int, heddle.None]("mail", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	idle := heddle.NewKind[int, heddle.None]("idle")
	var up atomic.Bool
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		mail.Do(w, func(context.Context, int) error {
			if !up.Load() {
				return errors.New("the server is down")
			}
			return nil
		})
	})
	wf := heddle.NewWorkflow("campaign")
	for i := range 5 {
		wf.Add(mail.Job(i, heddle.JobOptions{Tenant: "acme"}))
	}
	campaign, lone, others := p.submit(wf), p.submit(mail.Job(5, heddle.JobOptions{Tenant: "acme"})), p.submit(mail.Job(6, heddle.JobOptions{Tenant: "other"}))
	for _, run := range []*heddle.Run{campaign, lone, others} {
		p.ends(run, heddle.Failed)
	}
	first, second := p.submit(idle.Job(1, heddle.JobOptions{Tags: []string{"a"}})), p.submit(idle.Job(2))

	acme := heddle.JobFilter{Tenant: "acme"}
	for want, do := range map[string]func() (*heddle.Operation, error){
		"the filter is empty": func() (*heddle.Operation, error) { return p.c.RetryJobs(p.ctx, heddle.JobFilter{}) },
		"or set All": func() (*heddle.Operation, error) {
			return p.c.CancelJobs(p.ctx, heddle.JobFilter{States: []heddle.State{}})
		},
		"states [retryable]": func() (*heddle.Operation, error) {
			return p.c.RetryJobs(p.ctx, heddle.JobFilter{States: []heddle.State{heddle.StateRetryable}})
		},
		"try first 101": func() (*heddle.Operation, error) {
			return p.c.RetryJobs(p.ctx, acme, heddle.RetryJobsOptions{TryFirst: 101})
		},
		"cannot be combined with downstream": func() (*heddle.Operation, error) {
			return p.c.RetryJobs(p.ctx, acme, heddle.RetryJobsOptions{TryFirst: 1, Downstream: true})
		},
	} {
		if _, err := do(); !errors.Is(err, heddle.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := p.c.Operation(uuid.Must(uuid.NewV7()).String()).Wait(p.ctx); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("an operation that does not exist: %v", err)
	}

	if s := p.operated(p.c.RetryJobs(p.ctx, acme, heddle.RetryJobsOptions{TryFirst: 2})); s.Total != 6 || s.Changed != 2 || !s.Stopped || s.Error == "" {
		t.Errorf("two first, while the server is down: %+v", s)
	}
	p.ends(campaign, heddle.Failed)
	p.ends(lone, heddle.Failed)
	up.Store(true)
	if s := p.operated(p.c.RetryJobs(p.ctx, acme, heddle.RetryJobsOptions{Note: "it is back"})); s.Total != 6 || s.Changed != 6 || s.Stopped || s.Failed != 0 {
		t.Errorf("retry: %+v", s)
	}
	p.ends(campaign, heddle.Succeeded)
	p.ends(lone, heddle.Succeeded)
	p.ends(others, heddle.Failed)

	if s := p.operated(p.c.CancelJobs(p.ctx, heddle.JobFilter{Tag: "a", All: true})); s.Total != 1 || s.Changed != 1 {
		t.Errorf("cancel by a tag, which All does not widen: %+v", s)
	}
	p.ends(first, heddle.Cancelled)
	if s := p.operated(p.c.CancelJobs(p.ctx, heddle.JobFilter{All: true})); s.Changed != 1 {
		t.Errorf("cancel all: %+v", s)
	}
	p.ends(second, heddle.Cancelled)
	if s := p.operated(p.c.CancelJobs(p.ctx, heddle.JobFilter{Kind: "none"})); s.Total != 0 {
		t.Errorf("cancel nothing: %+v", s)
	}

	// No worker runs the job that is tried first, so the operation waits.
	op, err := p.c.RetryJobs(p.ctx, heddle.JobFilter{Kind: "idle"}, heddle.RetryJobsOptions{TryFirst: 1})
	if err != nil {
		t.Fatal(err)
	}
	if s := p.operated(op, op.Stop(p.ctx)); !s.Stopped || s.Total != 2 || s.Changed > 1 {
		t.Errorf("stopped: %+v", s)
	}
}

func TestJobsWithRolesAndHiddenPayloads(t *testing.T) {
	t.Parallel()
	secrets, file := map[engine.Role]string{}, ""
	for i, role := range []engine.Role{engine.RoleViewer, engine.RoleWorker, engine.RoleOperator} {
		secret, line, err := engine.NewToken(fmt.Sprint("token-", i), role)
		if err != nil {
			t.Fatal(err)
		}
		secrets[role], file = secret, file+line+"\n"
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	p := openWith(t, func(c *engine.Config) { c.Tokens, c.HidePayloads = tokens, true })
	as := func(role engine.Role) *heddle.Client {
		c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Token: secrets[role]})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	viewer, worker := as(engine.RoleViewer), as(engine.RoleWorker)
	p.c = as(engine.RoleOperator)
	run := p.submit(heddle.NewKind[string, heddle.None]("mail").Job("secret"))
	mails := heddle.JobFilter{Kind: "mail"}

	if jobs := p.jobs(heddle.JobFilter{Args: "secret"}); len(jobs) != 1 || string(jobs[0].Args) != `"secret"` {
		t.Errorf("an operator sees %+v", jobs)
	}
	if jobs, err := jobsOf(p.ctx, viewer, mails); err != nil || len(jobs) != 1 || jobs[0].Args != nil {
		t.Errorf("a viewer sees %+v, %v", jobs, err)
	}
	if _, err := jobsOf(p.ctx, viewer, heddle.JobFilter{Args: "secret"}); !errors.Is(err, heddle.ErrDenied) {
		t.Errorf("a viewer searches the arguments: %v", err)
	}
	if _, err := jobsOf(p.ctx, worker, mails); !errors.Is(err, heddle.ErrDenied) {
		t.Errorf("a worker lists: %v", err)
	}
	for _, c := range []*heddle.Client{viewer, worker} {
		_, cancel := c.CancelJobs(p.ctx, mails)
		_, retry := c.RetryJobs(p.ctx, mails, heddle.RetryJobsOptions{TryFirst: 1})
		if !errors.Is(cancel, heddle.ErrDenied) || !errors.Is(retry, heddle.ErrDenied) {
			t.Errorf("without the role operator: %v, %v", cancel, retry)
		}
	}
	op, err := p.c.CancelJobs(p.ctx, mails)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := viewer.Operation(op.ID()).Wait(p.ctx); err != nil || s.Changed != 1 {
		t.Errorf("a viewer follows an operation: %+v, %v", s, err)
	}
	p.ends(run, heddle.Cancelled)
}

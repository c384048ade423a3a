package sdktest_test

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

type parcel struct {
	Order int64
	To    string
}

var (
	dispatch = heddle.NewKind[parcel, heddle.None]("dispatch", heddle.JobOptions{Queue: "parcels"})
	track    = heddle.NewFlowKind[parcel, heddle.None]("dispatch")
)

func submit(t *testing.T, c *heddle.Client, w heddle.Work) *heddle.Run {
	t.Helper()
	run, err := c.Submit(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	return run
}

func TestSubmittedHasEveryOption(t *testing.T) {
	e := sdktest.New(t)
	want := heddle.JobOptions{
		Queue: "q", Priority: 3, Key: "k", Tenant: "t", Uses: []string{"u"}, RunAt: time.Date(2099, 1, 2, 3, 4, 5, 6, time.UTC), Delay: 1, Timeout: 2,
		HeartbeatTimeout: 3, WaitTimeout: 4, Deadline: 5, Tags: []string{"a"}, Headers: map[string]string{"h": "v"},
		Retry:  &heddle.Retry{Attempts: 3, Backoff: heddle.Exponential, Initial: time.Second, Factor: 3, Max: time.Hour, Jitter: -1},
		Unique: "once", UniqueFor: time.Hour, OnConflict: heddle.ConflictRefuse, FreeOnFailure: true,
	}
	run := submit(t, e.Client(), dispatch.Job(parcel{7, "Ada"}, want))
	got := sdktest.Submitted(e, dispatch)
	if len(got) != 1 || got[0].Args != (parcel{7, "Ada"}) || !reflect.DeepEqual(got[0].Options, want) || got[0].Run.ID() != run.ID() {
		t.Errorf("submitted: %+v", got)
	}
	if flows := sdktest.Submitted(e, track); len(flows) != 0 {
		t.Errorf("flows of the same name: %+v", flows)
	}
	e.WantSubmitted(dispatch.Job(parcel{7, "Ada"}, want))
}

func TestWantSubmittedSaysWhatDiffers(t *testing.T) {
	const large = 1<<53 + 1 // a float64 does not tell it from the number before
	one := dispatch.Job(parcel{large, "Ada"}, heddle.JobOptions{Tags: []string{"a", "b"}, Headers: map[string]string{"h": "v"}, Retry: &heddle.Retry{Attempts: 3, Max: time.Hour}})
	with := func(o heddle.JobOptions) heddle.Job { return dispatch.Job(parcel{large, "Ada"}, o) }
	graph := heddle.NewWorkflow("order")
	graph.Batch("parcels").Add(with(heddle.JobOptions{Name: "first"}))
	for _, c := range []struct {
		name      string
		submitted []heddle.Work
		want      heddle.Job
		says      string
	}{
		{"the same", []heddle.Work{one}, one, ""},
		{"fewer options", []heddle.Work{one}, with(heddle.JobOptions{Tags: []string{"b"}, Retry: &heddle.Retry{Attempts: 3}}), ""},
		{"in a graph", []heddle.Work{graph}, with(heddle.JobOptions{Name: "first"}), ""},
		{"a flow", []heddle.Work{one, track.Job(parcel{large, "Ada"})}, track.Job(parcel{large, "Ada"}), ""},
		{"nothing", nil, one, "nor was anything else"},
		{"another kind", []heddle.Work{track.Job(parcel{})}, one, `the submitted jobs have the kinds ["flow:dispatch"]`},
		{"other arguments", []heddle.Work{one}, dispatch.Job(parcel{large - 1, "Ada"}), `one has the arguments {"Order":9007199254740993,"To":"Ada"}`},
		{"another queue", []heddle.Work{one}, with(heddle.JobOptions{Queue: "express"}), `Queue is "parcels", want "express"`},
		{"another tag", []heddle.Work{one}, with(heddle.JobOptions{Tags: []string{"c"}}), "Tags is [a b], want [c]"},
		{"another header", []heddle.Work{one}, with(heddle.JobOptions{Headers: map[string]string{"h": "w"}}), "Headers is map[h:v]"},
		{"other attempts", []heddle.Work{one}, with(heddle.JobOptions{Retry: &heddle.Retry{Attempts: 4}}), "Retry.Attempts is 3, want 4"},
		{"no policy", []heddle.Work{graph}, with(heddle.JobOptions{Retry: &heddle.Retry{Attempts: 4}}), "Retry.Attempts is 0, want 4"},
		{"no key", []heddle.Work{one}, with(heddle.JobOptions{Unique: "k"}), `Unique is "", want "k"`},
		{"twice", []heddle.Work{one, one}, one, "submitted 2 times"},
		{"not a job", []heddle.Work{one}, heddle.Job{}, "the job has no kind"},
	} {
		s := &spy{TB: t}
		e := sdktest.New(s)
		if _, err := e.Client().SubmitAll(t.Context(), c.submitted...); err != nil {
			t.Fatal(err)
		}
		func() {
			defer func() {
				if p := recover(); p != nil && p != (fatal{}) {
					panic(p)
				}
			}()
			e.WantSubmitted(c.want)
		}()
		if !strings.Contains(s.text, c.says) || c.says == "" && s.text != "" {
			t.Errorf("%s: %q, want %q", c.name, s.text, c.says)
		}
	}
}

func TestClientAnswersAsAnEngine(t *testing.T) {
	e := sdktest.New(t)
	c := e.Client()
	first := submit(t, c, dispatch.Job(parcel{1, "Ada"}, heddle.JobOptions{Unique: "k"}))
	second := submit(t, c, dispatch.Job(parcel{2, "Bo"}, heddle.JobOptions{Unique: "k"}))
	if first.Submitted() != "created" || second.Submitted() != "joined" || second.ID() != first.ID() {
		t.Errorf("the first was %s, the second %s", first.Submitted(), second.Submitted())
	}
	if _, err := c.Submit(t.Context(), dispatch.Job(parcel{}, heddle.JobOptions{Unique: "k", OnConflict: heddle.ConflictRefuse})); !errors.Is(err, heddle.ErrAlreadyExists) {
		t.Errorf("a key that is taken: %v", err)
	}
	if _, err := c.Submit(t.Context(), dispatch.Job(parcel{To: strings.Repeat("x", 1<<20)})); !errors.Is(err, heddle.ErrInvalid) {
		t.Errorf("arguments over the limit: %v", err)
	}
	again := heddle.NewWorkflow("again", heddle.WorkflowOptions{ID: uuid.Must(uuid.NewV7()).String()})
	again.Add(dispatch.Job(parcel{3, "Cy"}))
	submit(t, c, again)
	submit(t, c, again)
	if _, err := first.Wait(t.Context()); err == nil || !strings.Contains(err.Error(), "the sdktest client can only submit work") {
		t.Errorf("wait: %v", err)
	}

	sdktest.Stub(e, dispatch, heddle.None{})
	e.Drain()
	if got, want := sdktest.Calls(e, dispatch), []parcel{{1, "Ada"}, {3, "Cy"}}; !reflect.DeepEqual(got, want) || len(sdktest.Submitted(e, dispatch)) != 2 {
		t.Errorf("calls: %v, want %v", got, want)
	}
}

func TestClientTakesAStreamWholeOrNotAtAll(t *testing.T) {
	const n = 20_000
	e := sdktest.New(t)
	campaign := func(last heddle.Job) *heddle.Workflow {
		wf := heddle.NewWorkflow("campaign")
		wf.AddAll(func(yield func(heddle.Job) bool) {
			for i := range int64(n - 1) {
				if !yield(dispatch.Job(parcel{Order: i})) {
					return
				}
			}
			yield(last)
		})
		return wf
	}
	if _, err := e.Client().Submit(t.Context(), campaign(heddle.Job{})); !errors.Is(err, heddle.ErrInvalid) {
		t.Errorf("a mistake in the last job: %v", err)
	}
	submit(t, e.Client(), campaign(dispatch.Job(parcel{To: "last"})))
	if jobs := sdktest.Submitted(e, dispatch); len(jobs) != n || jobs[n-1].Args.To != "last" || jobs[0].Workflow != "campaign" {
		t.Errorf("%d jobs", len(jobs))
	}
}

type language struct{}

func (language) Inject(_ context.Context, headers map[string]string) { headers["language"] = "de" }

func (language) Extract(ctx context.Context, _ map[string]string) context.Context { return ctx }

func TestClientUsesPropagators(t *testing.T) {
	e := sdktest.New(t)
	submit(t, e.Client(heddle.ClientConfig{Propagators: []heddle.Propagator{language{}}}), dispatch.Job(parcel{}))
	e.WantSubmitted(dispatch.Job(parcel{}, heddle.JobOptions{Headers: map[string]string{"language": "de"}}))
}

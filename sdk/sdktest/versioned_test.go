package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

const (
	partialClaim = `{"Order":"7","Cents":4711}`
	lacksCents   = `does not know the field "Cents"`
)

func wantSubstring(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

func TestMiddlewareCannotOverrideADecline(t *testing.T) {
	for _, name := range []string{"Kind.Do", "Kind.Result", "FlowKind.Do", "Signal.Receive", "a RunStep replaces the error"} {
		for _, replacement := range []error{nil, heddle.NoRetry(errors.New("final")), heddle.CancelSelf("enough")} {
			r := newReading(t, partialClaim)
			replace := func(next heddle.HandlerFunc) heddle.HandlerFunc {
				return func(ctx context.Context, args []byte) ([]byte, error) {
					result, err := next(ctx, args)
					if err != nil {
						return []byte("1"), replacement
					}
					return result, nil
				}
			}
			r.UseHooks(heddle.ClientConfig{}, heddle.WorkerConfig{Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{replace}})
			readSites[name].write(r)
			readSites[name].deploy(r)
			r.wantDeclined(t, lacksCents)
		}
	}
}

func TestADeclinedJobEndsTheTest(t *testing.T) {
	s := &spy{TB: t}
	defer func() {
		_ = recover() // the spy panics in Fatalf
		wantSubstring(t, s.text, lacksCents)
	}()
	e := sdktest.New(s)
	readerJob.Versioned().Do(e, func(context.Context, heddle.None) error { return nil })
	e.Submit(heddle.NewKind[rawJSON, rawJSON]("reader").Job(rawJSON(partialClaim)))
	e.Drain()
}

func TestADeclinedJobKeepsItsDeadlineAndCanBeCancelled(t *testing.T) {
	r := newReading(t, partialClaim)
	readSites["Kind.Do"].register(r)
	overdue := r.Submit(rawJob.Job(r.stored, heddle.JobOptions{Deadline: time.Hour}))
	cancelled := r.Submit(rawJob.Job(r.stored))
	r.Advance(1000 * time.Hour)
	wantSubstring(t, cancelled.Explain("")[0].Text, lacksCents)
	cancelled.Cancel()
	readSites["Kind.Do"].deploy(r)
	same(t, "outcomes", []heddle.Outcome{overdue.Outcome(""), cancelled.Outcome("")}, heddle.Failed, heddle.Cancelled)
	same(t, "reasons", []string{overdue.Stuck(""), cancelled.Stuck("")}, "", "")
}

func TestAStepBeforeADeclineRunsOnce(t *testing.T) {
	r := newReading(t, partialClaim)
	charges := 0
	site := readSite{register: func(r *reading) {
		readerFlow.Versioned().Do(r, func(f *heddle.Flow, _ heddle.None) error {
			child := r.job.Start(f, claim{})
			f.First("ended", child)
			err := heddle.DoStep(f, "charge", func(context.Context) error { charges++; return nil }) // its answer is held back
			return errors.Join(err, r.keep(child.Get()))
		})
	}}
	r.run = r.Submit(readerFlow.Job(heddle.None{}))
	site.deploy(r)
	r.wantDeclined(t, lacksCents)
	r.declare("Cents")
	site.deploy(r)
	r.wantRead(t)
	same(t, "charges", []int{charges}, 1)
}

func TestAStepBesideADeclineKeepsItsResult(t *testing.T) {
	charges := 0
	site := inHandler(func(ctx context.Context, r *reading) (claim, error) {
		_, _ = heddle.Step(ctx, "charge", func(context.Context) (int, error) {
			charges++
			hasRead := make(chan struct{})
			go func() { // simulates a second goroutine in the handler
				defer close(hasRead)
				_, _ = heddle.Step(ctx, "read", r.resultOrZero)
				_, _ = r.resultOrZero(ctx)
			}()
			<-hasRead
			return 1, nil
		})
		return r.resultOrZero(ctx)
	})
	r := newReading(t, partialClaim)
	site.write(r)
	site.deploy(r)
	site.deploy(r)
	r.wantDeclined(t, lacksCents)
	same(t, "charges", []int{charges}, 1)
}

func TestADeclinedFlowIsUndoneOnlyByNewerCode(t *testing.T) {
	for _, readsInUndo := range []bool{false, true} {
		for _, outcome := range []heddle.Outcome{heddle.Cancelled, heddle.Failed} {
			r := newReading(t, partialClaim)
			site := readSite{register: func(r *reading) {
				readerFlow.Versioned().Do(r, func(f *heddle.Flow, _ heddle.None) error {
					child := r.job.Start(f, claim{})
					f.Undo(func() error {
						if readsInUndo {
							_, _ = child.Get()
						}
						return r.keep(claim{Order: "undone"}, nil)
					})
					if !readsInUndo {
						_, _ = child.Get()
					}
					f.Sleep("delivery", 2*time.Hour)
					return nil
				})
			}}
			r.run = r.Submit(readerFlow.Job(heddle.None{}, heddle.JobOptions{Deadline: time.Hour}))
			site.deploy(r)
			if outcome == heddle.Cancelled {
				r.run.Cancel()
			}
			r.Advance(time.Hour)
			r.wantDeclined(t, lacksCents)

			r.declare("Cents")
			site.deploy(r)
			same(t, "end", []any{r.run.Outcome(""), r.run.Mark(""), r.got.Order}, []any{outcome, heddle.MarkUndone, "undone"}...)
		}
	}
}

func TestAnUnknownMessageHoldsOnlyWhatFollowsIt(t *testing.T) {
	for _, kind := range []heddle.FlowKind[heddle.None, heddle.None]{readerFlow.Versioned(), readerFlow.Versioned().Resident()} {
		r := newReading(t, partialClaim)
		collect := func(f *heddle.Flow, _ heddle.None) error {
			orders := ""
			f.Publish(&orders)
			for {
				orders += r.signal.Receive(f).Order
			}
		}
		kind.Do(r, collect)
		r.run = r.Submit(kind.Job(heddle.None{}))
		for order := 1; order <= 6; order++ {
			r.Drain()
			must(t, sdktest.Post(r.run, r.signal, claim{Order: fmt.Sprint(order)}))
		}
		must(t, sdktest.Post(r.run, rawSignal, r.stored))
		must(t, sdktest.Post(r.run, r.signal, claim{Order: "8"}))
		r.Drain()
		r.wantDeclined(t, lacksCents)
		before := sdktest.Published[string](r.run, "")

		r.declare("Cents")
		kind.Do(r, collect)
		r.Drain()
		same(t, "orders", []string{before, sdktest.Published[string](r.run, "")}, "123456", "12345678")

		must(t, sdktest.Post(r.run, rawSignal, rawJSON(`4711`)))
		r.Drain()
		r.wantDeclined(t, "cannot decode")
		r.run.Cancel()
		r.Drain()
		r.run.Want(map[string]heddle.Outcome{"": heddle.Cancelled})
	}
}

func TestAnUnknownMessageDoesNotHoldAnEarlierEvent(t *testing.T) {
	site := inFlow(func(r *reading, f *heddle.Flow) (claim, error) {
		f.First("any", heddle.For(0), r.signal)
		return claim{Order: "7"}, nil
	})
	r := newReading(t, partialClaim)
	site.write(r)
	site.deploy(r)
	r.wantRead(t)
}

func TestARemovedSinceMustBeListed(t *testing.T) {
	for _, change := range []string{"postage", "ticket#12", strings.Repeat("ä", 97)} {
		r := newReading(t, "")
		loop := func(asks bool) func(*heddle.Flow, heddle.None) error {
			return func(f *heddle.Flow, _ heddle.None) error {
				for range 3 {
					_ = asks && f.Since(change)
					f.Sleep("turn", time.Minute)
				}
				return nil
			}
		}
		readerFlow.Do(r, loop(true))
		r.run = r.Submit(readerFlow.Job(heddle.None{}))
		r.Advance(time.Minute)
		readerFlow.Do(r, loop(false))
		r.Advance(time.Minute)
		wantSubstring(t, r.run.Stuck(""), `add .Versioned("`+change[:6])

		readerFlow.Versioned(change).Versioned("other").Do(r, loop(false))
		r.Advance(time.Hour)
		r.run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
	}
}

func TestTheOldHistoryOfAVersionedFlowIsStrict(t *testing.T) {
	d := newDeployment(t)
	d.StoreOldHistories(true)
	d.kind = d.kind.Versioned()
	d.lines("pay", "wait")
	d.lines("pay2", "wait")
	d.Advance(time.Hour)
	wantSubstring(t, d.run.Stuck(""), `has stored the call "pay"`)
}

func TestThePreviewNamesMissingEntries(t *testing.T) {
	r := newReading(t, `{"Order":"7","Cents":4711,"Note":"x"}`)
	rawFlow.Do(r, func(f *heddle.Flow, _ rawJSON) error {
		f.Since("postage")
		f.Since("tax")
		f.Sleep("delivery", time.Hour)
		return rawFlow.Again(r.stored)
	})
	r.Submit(rawFlow.Job(r.stored))
	r.Advance(time.Hour)
	preview := func(known ...string) *heddle.PreviewReport {
		r.flow.Versioned(known...).Do(r, func(f *heddle.Flow, _ claim) error {
			f.Sleep("delivery", time.Hour)
			return nil
		})
		return r.Preview()
	}
	wantSubstring(t, fmt.Sprint(preview("Cents", "Note")), `does not know the change "postage"; if you added it, deploy the new workers; if you removed it, add .Versioned("postage", "tax")`)
	wantSubstring(t, fmt.Sprint(preview("postage", "tax").Accept("would ignore").Err()), `add .Versioned("Cents", "Note") to the declaration of this kind; if you renamed it`)
	report := preview("postage", "tax", "Cents", "Note")
	wantSubstring(t, fmt.Sprint(report.Accept(`would ignore "Cents"`).Err()), `would ignore "Note" and read zero for "Added"`)
	if report.Accept(`would ignore "Note"`).Err() != nil || len(report.Findings) != 2 {
		t.Errorf("with all entries: %v", report)
	}
}

func TestThePreviewObjectsToARenameOfAListedField(t *testing.T) {
	for _, name := range []string{"FlowKind.Do", "FlowKind.Again", "Signal.Receive", "Receive in a replay", "RunStep", "arguments of Start", "arguments of Map"} {
		t.Run(name, func(t *testing.T) {
			preview := func(stored string) error {
				r := newReading(t, stored)
				readSites[name].write(r)
				r.declare("cents")
				readSites[name].register(r)
				return r.Preview().Err()
			}
			wantSubstring(t, fmt.Sprint(preview(partialClaim)), "keep its old name with the tag `json:\"Cents\"`")
			must(t, preview(`{"Order":"7","Added":"","Cents":4711}`)) // a mere removal
		})
	}
}

func TestAllResultsDeclinesBeforeTheFirstEffect(t *testing.T) {
	for name, c := range map[string]struct {
		orderBytes int
		inArgs     bool
	}{"small results": {1, false}, "results that are read twice": {200_000, false}, "arguments": {1, true}} {
		t.Run(name, func(t *testing.T) {
			r := newReading(t, partialClaim)
			rawJob.Handle(r, func(_ context.Context, args rawJSON) (rawJSON, error) { return args, nil })
			if c.inArgs {
				sdktest.Stub(r.Engine, rawJob, nil)
			}
			wf := heddle.NewWorkflow("claims")
			all := wf.Batch("all")
			for range 9 {
				all.Add(r.job.Job(claim{Order: strings.Repeat("7", c.orderBytes)}))
			}
			all.Add(rawJob.Job(r.stored))
			wf.Add(readerJob.Job(heddle.None{}, heddle.JobOptions{Name: "reader"})).After(all)
			r.run, r.path = r.Submit(wf), "reader"
			emails := 0
			site := inHandler(func(ctx context.Context, r *reading) (claim, error) {
				for m, err := range r.job.AllResults(ctx, "all") {
					if c.inArgs {
						_, err = r.job.ArgsOf(m)
					}
					if err != nil {
						return claim{}, err
					}
					emails++
				}
				return claim{Order: "7"}, nil
			})
			site.deploy(r)
			r.wantDeclined(t, lacksCents)
			r.declare("Cents")
			site.deploy(r)
			r.wantRead(t)
			same(t, "emails", []int{emails}, 10)
		})
	}
}

// BenchmarkReplayOfResults compares a strict and a versioned flow, whose 100 rounds replay up to 500 results each.
func BenchmarkReplayOfResults(b *testing.B) {
	for name, kind := range map[string]heddle.FlowKind[heddle.None, heddle.None]{"strict": readerFlow, "versioned": readerFlow.Versioned("postage")} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				e := sdktest.New(b)
				kind.Do(e, func(f *heddle.Flow, _ heddle.None) error {
					f.Since("postage")
					for range 100 {
						for range 5 {
							_, _ = heddle.RunStep(f, "load", func(context.Context) (claim, error) { return claim{"order-7", "text"}, nil })
						}
						f.Sleep("turn", time.Second)
					}
					return nil
				})
				e.Submit(kind.Job(heddle.None{}))
				e.Advance(time.Hour)
			}
		})
	}
}

func TestACancelledMemberWithUnknownArgumentsBlocksNoReader(t *testing.T) {
	r := newReading(t, partialClaim)
	sdktest.Stub(r.Engine, rawJob, nil)
	wf := heddle.NewWorkflow("claims")
	all := wf.Batch("all", heddle.BatchOptions{Tolerance: heddle.Count(1)})
	all.Add(r.job.Job(claim{Order: "7"}))
	all.Add(rawJob.Job(r.stored, heddle.JobOptions{Name: "newer"}))
	wf.Add(readerJob.Job(heddle.None{}, heddle.JobOptions{Name: "reader"})).After(all)
	r.run, r.path = r.Submit(wf), "reader"
	r.run.Cancel("all/newer")
	inHandler(func(ctx context.Context, r *reading) (claim, error) {
		for m, err := range r.job.AllResults(ctx, "all") {
			if err == nil && m.Outcome == heddle.Succeeded {
				return r.job.ArgsOf(m)
			}
		}
		return claim{}, nil
	}).deploy(r)
	r.wantRead(t)
}

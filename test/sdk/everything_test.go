package sdk

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	everythingMoves = flag.Int("everything.moves", 0, "how many moves TestEverythingAtOnce makes; 0: 150, more with make test-all")
	everythingSeed  = flag.Uint64("everything.seed", 1, "of the moves of TestEverythingAtOnce")
)

// TestEverythingAtOnce uses keys, limits, schedules, waits, steps, flows and growing graphs together, on two replicas, while it
// cancels, retries, pauses and restarts as a seed says. The seed does not decide what happens first.
// Afterwards it searches what the engines have written for the marked payloads, and erases two customers.
func TestEverythingAtOnce(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) {
		f := playFair(t)
		f.wantAllMarkers()
		f.eraseCustomers()
	})
	t.Run("encrypted", func(t *testing.T) {
		f := playFair(t, encryption(t, "one", "one"))
		f.wantNoMarker()
		f.eraseCustomers()
	})
}

func playFair(t *testing.T, codecs ...heddle.Codec) *fair {
	t.Parallel()
	f := openFair(t, codecs)
	finishMarkedWork := f.startMarkedWork()
	f.startCustomers()
	moves := *everythingMoves
	if moves == 0 {
		moves = rounds.Of(150, 1000)
	}
	all := []struct {
		weight int
		do     func()
	}{
		{6, f.submitKeyed}, {2, f.cancelAndSubmitAgain}, {3, f.submitRace}, {3, f.submitGrowing}, {3, f.submitSteps}, {3, f.submitLimited}, {4, f.submitFlow},
		{2, f.cancel}, {5, f.retry}, {2, f.pauseRun}, {1, f.pauseQueue}, {2, f.followSchedule}, {6, f.look},
	}
	var drawn []func()
	for _, m := range all {
		for range m.weight {
			drawn = append(drawn, m.do)
		}
	}
	for range moves {
		drawn[f.rand.IntN(len(drawn))]()
		if f.rand.IntN(75) == 0 {
			f.restart(f.rand.IntN(len(f.engines)))
		}
	}
	f.settle()
	finishMarkedWork()
	return f
}

// fair is the world of that test. One goroutine makes the moves; handlers share only the tally.
type fair struct {
	*place
	rand    *rand.Rand
	configs []engine.Config
	engines []*engine.Engine
	runs    []*booking
	byID    map[string]*booking
	tally   tally
	effects effectLedger // of the customers' work
}

// booking is a run that the engine has accepted.
type booking struct {
	*heddle.Run
	// parts are what handlers must have done if it succeeds.
	parts []string
	// mayFail and mayBeCancelled: something was done that lets it end so.
	mayFail, mayBeCancelled bool
	race, flow              bool
}

func openFair(t *testing.T, codecs []heddle.Codec) *fair {
	f := &fair{place: &place{t: t, ctx: t.Context()}, rand: rand.New(rand.NewPCG(*everythingSeed, 0)), byID: map[string]*booking{}}
	f.tally = tally{t: t, inside: map[string]map[string]int{}, done: map[string]bool{}, said: map[string]bool{}}
	dsn := enginetest.Database(t)
	engineLog := slog.New(slog.NewTextHandler(&f.his, &slog.HandlerOptions{Level: slog.LevelDebug}))
	var addrs []string
	for i, addr := range porttest.Addrs(t, 2) {
		cfg := engine.DefaultConfig()
		cfg.Postgres, cfg.Discover, cfg.DiscoverListen, cfg.Listen, cfg.Logger = dsn, true, "127.0.0.1:0", addr, engineLog
		cfg.MaxConns, cfg.SessionTTL = 8, time.Minute // a worker that is lost may well run a job twice
		f.configs, f.engines, addrs = append(f.configs, cfg), append(f.engines, nil), append(addrs, "http://"+addr)
		f.start(i)
	}
	t.Cleanup(func() {
		for i := range f.engines {
			f.stop(i)
		}
		if t.Failed() {
			t.Logf("seed %d; the engines' errors:\n%s", *everythingSeed, strings.Join(f.his.with("level=ERROR"), ""))
		}
	})
	var err error
	f.c, err = heddle.NewClient(heddle.ClientConfig{Addrs: addrs, RetryFor: limit, Codecs: codecs, Logger: f.log.logger()})
	f.must(err)
	t.Cleanup(f.c.Close)
	f.must(f.c.PutLimit(f.ctx, heddle.Limit{Match: "till", Running: tillPlaces}))
	f.must(f.c.PutSchedule(f.ctx, heddle.Schedule{Name: "round", Cron: "@every 1s", RunOnCreate: true, Work: stall.Job(turn{Alone: "the schedule", Busy: 300, Fails: true})}))
	for range 2 {
		f.work(heddle.WorkerConfig{Slots: 8, Logger: f.log.logger()}, f.tally.handle)
	}
	return f
}

func (f *fair) start(i int) {
	e, err := engine.New(f.configs[i])
	f.must(err)
	f.must(e.Start(f.ctx))
	f.engines[i] = e
}

func (f *fair) stop(i int) {
	if err := f.engines[i].Stop(context.WithoutCancel(f.ctx)); err != nil {
		f.t.Error(err)
	}
}

func (f *fair) restart(i int) {
	f.stop(i)
	f.start(i)
}

func (f *fair) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// may reports whether a call has surely worked. Saying no, or that it cannot tell, is allowed.
func (f *fair) may(err error) bool {
	f.t.Helper()
	for _, no := range []error{heddle.ErrRefused, heddle.ErrAlreadyExists, heddle.ErrUnavailable} {
		if errors.Is(err, no) {
			return false
		}
	}
	f.must(err)
	return true
}

func (f *fair) book(run *heddle.Run, b booking) *booking {
	if known := f.byID[run.ID()]; known != nil {
		return known
	}
	b.Run = run
	f.runs, f.byID[run.ID()] = append(f.runs, &b), &b
	return &b
}

// recent draws one of the newest runs, or does nothing.
func (f *fair) recent(do func(*booking)) {
	if n := len(f.runs); n > 0 {
		do(f.runs[n-1-f.rand.IntN(min(n, 12))])
	}
}

func (f *fair) key() string { return fmt.Sprint("key-", f.rand.IntN(2)) }

func (f *fair) keyed(key string, how heddle.Conflict) *booking {
	run, err := f.c.Submit(f.ctx, stall.Job(turn{Alone: key, Busy: 100}, heddle.JobOptions{Unique: key, OnConflict: how}))
	if !f.may(err) {
		return nil
	}
	if run.Submitted() == "waits" { // a later submission may take its place
		return &booking{Run: run}
	}
	return f.book(run, booking{parts: []string{"stall"}, mayBeCancelled: true})
}

func (f *fair) submitKeyed() {
	conflicts := []heddle.Conflict{heddle.ConflictJoin, heddle.ConflictRefuse, heddle.ConflictReplace, heddle.ConflictRunAgain}
	f.keyed(f.key(), conflicts[f.rand.IntN(len(conflicts))])
}

func (f *fair) cancelAndSubmitAgain() {
	key := f.key()
	old, err := f.c.Find(f.ctx, key)
	if errors.Is(err, heddle.ErrNotFound) || !f.may(err) || !f.may(old.Cancel(f.ctx)) {
		return
	}
	if b := f.keyed(key, heddle.ConflictJoin); b != nil && b.ID() == old.ID() {
		f.tally.broken("work that was submitted after a cancellation has joined the cancelled run")
	}
}

func (f *fair) submitRace() {
	wf := heddle.NewWorkflow("race")
	paid, withdrawn := wf.Add(bell.Wait(0, heddle.JobOptions{Name: "paid"})), wf.Add(bell.Wait(0, heddle.JobOptions{Name: "withdrawn"}))
	wf.Add(stall.Job(turn{})).AfterAny(paid, withdrawn)
	b := f.book(f.submit(wf), booking{parts: []string{"stall"}, race: true})
	f.may(bell.Send(f.ctx, b.Run, "paid", 1))
}

func (f *fair) submitGrowing() {
	wf := heddle.NewWorkflow("growing", heddle.WorkflowOptions{Headers: map[string]string{"tenant": "acme"}})
	wf.Add(sprout.Job("left"))
	wf.Add(sprout.Job("right"))
	f.book(f.submit(wf), booking{parts: []string{"left now", "left then", "right now", "right then"}})
}

func (f *fair) submitSteps() {
	wf := heddle.NewWorkflow("steps")
	wf.Add(invoice.Job(heddle.None{})).After(wf.Add(quote.Job(heddle.None{}, heddle.JobOptions{Name: "quote"})))
	f.book(f.submit(wf), booking{parts: []string{"invoice"}, mayFail: true})
}

func (f *fair) submitLimited() {
	wf := heddle.NewWorkflow("limited")
	inner := wf.Batch("outer").Batch("inner")
	for range 5 {
		inner.Add(stall.Job(turn{Till: true, Busy: 10}, heddle.JobOptions{Uses: []string{"till"}}))
	}
	f.book(f.submit(wf), booking{parts: []string{"stall"}})
}

// submitFlow submits a flow alone or in a graph, and posts what it waits for.
func (f *fair) submitFlow() {
	work, path := heddle.Work(sale.Job(false)), ""
	if f.rand.IntN(2) == 0 {
		wf := heddle.NewWorkflow("sales")
		wf.Batch("all").Add(sale.Job(false, heddle.JobOptions{Name: "sale"}))
		work, path = wf, "all/sale"
	}
	b := f.book(f.submit(work), booking{flow: true})
	f.must(bell.Post(f.ctx, b.Run, 1, heddle.PostOptions{Path: path}))
}

func (f *fair) cancel() {
	f.recent(func(b *booking) {
		b.mayBeCancelled = true
		f.may(b.Cancel(f.ctx))
	})
}

func (f *fair) retry() {
	f.recent(func(b *booking) {
		opts := heddle.RetryOptions{Downstream: f.rand.IntN(2) == 0}
		if len(b.parts) > 0 && b.parts[0] == "invoice" {
			opts = heddle.RetryOptions{Path: "quote", Downstream: true}
		}
		_, err := b.Retry(f.ctx, opts)
		f.may(err)
	})
}

func (f *fair) pauseRun() {
	f.recent(func(b *booking) {
		if f.rand.IntN(2) == 0 {
			f.may(b.Pause(f.ctx))
		} else {
			f.may(b.Resume(f.ctx))
		}
	})
}

func (f *fair) pauseQueue() {
	f.may(f.c.PauseQueue(f.ctx, "default"))
	f.look()
	f.may(f.c.ResumeQueue(f.ctx, "default"))
}

// followSchedule books the schedule's runs, so that they are retried and cancelled too.
func (f *fair) followSchedule() {
	for s, err := range f.c.Schedules(f.ctx) {
		if !f.may(err) {
			return
		}
		for _, fire := range s.Fires {
			if fire.Fate == heddle.FateStarted {
				f.book(f.c.Run(fire.Run), booking{mayFail: true})
			}
		}
	}
}

func (f *fair) look() { f.recent(func(b *booking) { f.status(b) }) }

// status also checks that the counts add up. It is nil if the engine cannot tell now.
func (f *fair) status(b *booking) *heddle.Status {
	s, err := b.Get(f.ctx)
	if !f.may(err) {
		return nil
	}
	all := []heddle.Counts{s.Jobs, s.Members}
	for _, batch := range s.Batches {
		all = append(all, batch.Members)
	}
	for _, n := range all {
		if n.Ended()+n.Blocked+n.Scheduled+n.Available+n.Running+n.Retryable != n.Total {
			f.tally.broken("the counts of a run do not add up", n)
		}
	}
	return s
}

// settle lets everything go on, and checks that each run ends as it may.
func (f *fair) settle() {
	f.must(f.c.PauseSchedule(f.ctx, "round"))
	f.must(f.c.ResumeQueue(f.ctx, "default"))
	for _, b := range f.runs {
		f.may(b.Resume(f.ctx))
		if b.race { // a retry may have opened the wait again
			f.may(bell.Send(f.ctx, b.Run, "paid", 1))
		}
	}
	ctx, cancel := context.WithTimeout(f.ctx, rounds.Most(20*time.Second, limit))
	defer cancel()
	ended := map[heddle.Outcome]int{}
	for _, b := range f.runs {
		outcome, err := b.Wait(ctx)
		if err != nil {
			s := f.status(b)
			if s == nil || s.Outcome() == 0 {
				f.tally.broken("a run does not end", b.ID(), err)
				continue
			}
			outcome = s.Outcome()
		}
		ended[outcome]++
		if f.tally.has(b.ID(), "refunded") && (outcome == heddle.Succeeded || f.tally.has(b.ID(), "sold")) {
			f.tally.broken("a flow has gone on after its Undo", b.ID())
		}
		switch {
		case outcome == heddle.Failed && !b.mayFail && !b.mayBeCancelled, outcome == heddle.Cancelled && !b.mayBeCancelled:
			f.tally.broken("a run has not succeeded, although nothing was done to it", b.ID(), outcome)
		case outcome == heddle.Succeeded && !b.mayBeCancelled:
			if b.flow && !f.tally.has(b.ID(), "sold") {
				f.tally.broken("a flow has succeeded without its last step", b.ID())
			}
			for _, part := range b.parts {
				if !f.tally.has(b.ID(), part) {
					f.tally.broken("a run has succeeded without doing all of its work", b.ID(), part)
				}
			}
		}
	}
	f.t.Logf("%d runs: %v", len(f.runs), ended)
	if ended[heddle.Succeeded] == 0 {
		f.t.Error("nothing has succeeded")
	}
}

const tillPlaces = 2

// turn is what a job of the kind stall does.
type turn struct {
	// Alone names a key or a schedule of which one run may be at work; Till: it has one of tillPlaces.
	Alone string
	Till  bool
	// Busy is how many milliseconds it works, whatever its context says.
	Busy   int
	Fails  bool
	Marker turnMarker
}

var (
	stall   = heddle.NewKind[turn, heddle.None]("fair.stall")
	sprout  = heddle.NewKind[string, heddle.None]("fair.sprout")
	leaf    = heddle.NewKind[string, heddle.None]("fair.leaf")
	quote   = heddle.NewKind[heddle.None, int]("fair.quote")
	invoice = heddle.NewKind[heddle.None, heddle.None]("fair.invoice")
	// The argument of a sale says whether it is the flow inside another.
	sale = heddle.NewFlowKind[bool, heddle.None]("fair.sale")
)

// tally is what the handlers count themselves.
type tally struct {
	t      *testing.T
	mu     sync.Mutex
	inside map[string]map[string]int // by what is scarce, then by job
	done   map[string]bool           // by run and part
	said   map[string]bool
	quotes int
}

// broken fails the test, once for each promise.
func (y *tally) broken(promise string, details ...any) {
	y.mu.Lock()
	defer y.mu.Unlock()
	if !y.said[promise] {
		y.said[promise] = true
		y.t.Error(append([]any{promise}, details...)...)
	}
}

func (y *tally) did(ctx context.Context, part string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.done[heddle.JobInfo(ctx).WorkflowID+" "+part] = true
}

func (y *tally) has(run, part string) bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.done[run+" "+part]
}

func (y *tally) enter(ctx context.Context, scarce string, most int) (leave func()) {
	job := heddle.JobInfo(ctx).ID()
	y.mu.Lock()
	if y.inside[scarce] == nil {
		y.inside[scarce] = map[string]int{}
	}
	y.inside[scarce][job]++
	n := 0
	for _, handlers := range y.inside[scarce] {
		n += handlers
	}
	y.mu.Unlock()
	if n > most {
		y.broken("too many handlers at once for "+scarce, n)
	}
	return func() {
		y.mu.Lock()
		defer y.mu.Unlock()
		y.inside[scarce][job]--
		if y.inside[scarce][job] == 0 {
			delete(y.inside[scarce], job)
		}
	}
}

func (y *tally) handle(w *heddle.Worker) {
	handleMarkedWork(w)
	stall.Do(w, func(ctx context.Context, k turn) error {
		if k.Alone != "" {
			defer y.enter(ctx, k.Alone, 1)()
		}
		if k.Till {
			defer y.enter(ctx, "the limit", tillPlaces)()
		}
		<-time.After(time.Duration(k.Busy) * time.Millisecond) // the work
		if k.Fails {
			return heddle.NoRetry(errors.New("sold out"))
		}
		y.did(ctx, "stall")
		return ctx.Err()
	})
	sprout.Do(w, func(ctx context.Context, side string) error {
		heddle.Then(ctx).Add(leaf.Job(side + " then"))
		return heddle.AddNow(ctx, "more", func(g *heddle.Group) { g.Add(leaf.Job(side + " now")) })
	})
	leaf.Do(w, func(ctx context.Context, part string) error {
		if heddle.JobInfo(ctx).Headers["tenant"] != "acme" {
			y.broken("a job that was added lacks the headers of its workflow", part)
		}
		y.did(ctx, part)
		return nil
	})
	sale.Do(w, func(f *heddle.Flow, inner bool) error {
		if inner {
			return errorOf(stall.Map(f, []turn{{Till: true, Busy: 10}, {Till: true}}, heddle.JobOptions{Uses: []string{"till"}}))
		}
		f.Undo(func() error {
			return try(f, "refund", func(ctx context.Context) error {
				if !y.has(f.ID(), "sold") {
					y.did(ctx, "refunded")
				}
				return nil
			})
		})
		packed := sale.Start(f, true)
		bell.Receive(f)
		f.First("packed?", packed, heddle.For(20*time.Millisecond))
		if _, err := packed.Get(); err != nil {
			return err
		}
		return try(f, "sell", func(ctx context.Context) error { y.did(ctx, "sold"); return nil })
	})
	quote.Handle(w, func(context.Context, heddle.None) (int, error) {
		y.mu.Lock()
		defer y.mu.Unlock()
		y.quotes++
		return y.quotes, nil
	})
	invoice.Do(w, func(ctx context.Context, _ heddle.None) error {
		price, err := quote.Result(ctx, "quote")
		if err != nil {
			return heddle.NoRetry(err)
		}
		billed, err := heddle.Step(ctx, "bill", func(context.Context) (int, error) { return price, nil })
		switch {
		case err != nil:
			return err
		case billed != price:
			y.broken("a step has the result of a parent's earlier run", billed, price)
		case heddle.JobInfo(ctx).Attempt == 1:
			return heddle.NoRetry(errors.New("out of paper"))
		}
		y.did(ctx, "invoice")
		return nil
	})
}

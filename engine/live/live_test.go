package live

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// fakePage is a database and a node to look at.
type fakePage struct {
	mu        sync.Mutex
	totals    int // reads
	workflows int
	nodes     int32
	counts    []*heddlev1.Counts // of the cards
	hub       *Watchers
	leads     bool
	rates     int32
	readTime  time.Duration // of a workflow
	// successes on the node, and those in the statistics
	succeeded, settled int64
}

func (*fakePage) Due(context.Context) (*forecast.Due, error) { return &forecast.Due{}, nil }

func (f *fakePage) Totals(context.Context) (*heddlev1.Totals, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.totals++
	return &heddlev1.Totals{Failed: &heddlev1.Count{N: 10_000, More: true}, Cancelled: &heddlev1.Count{N: 1}}, nil // the others were retried
}

func (f *fakePage) LastDay(context.Context) (*heddlev1.Minute, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &heddlev1.Minute{Succeeded: 5 + f.settled, Failed: 12_000, Cancelled: 9}, nil
}

func (f *fakePage) LastMinutes(_ context.Context, n int) ([]*heddlev1.Minute, error) {
	return make([]*heddlev1.Minute, n), nil
}

func (f *fakePage) Queues(context.Context) ([]*heddlev1.Queue, error) {
	return []*heddlev1.Queue{{Name: "idle"}}, nil
}

func (f *fakePage) Workflows(context.Context, *heddlev1.ListRequest) (*heddlev1.ListResponse, error) {
	return &heddlev1.ListResponse{}, nil
}

func (f *fakePage) WorkflowGraph(_ context.Context, id uid.Workflow, _ *heddlev1.GraphRequest) (*heddlev1.Workflow, *heddlev1.GraphResponse, error) {
	time.Sleep(f.readTime)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.workflows++
	g := &heddlev1.GraphResponse{}
	for i, c := range f.counts {
		g.Cards = append(g.Cards, &heddlev1.Card{Group: int32(i), Counts: proto.CloneOf(c)})
	}
	return &heddlev1.Workflow{Id: id.String(), Nodes: f.nodes}, g, nil
}

func (f *fakePage) RedundancyWarning() string { return "" }

func (f *fakePage) Health() *heddlev1.Health { return &heddlev1.Health{Node: "n"} }
func (f *fakePage) Workers(access.Scope) int { return 2 }
func (f *fakePage) Running() map[string]int  { return nil }
func (f *fakePage) Leads() bool              { return f.leads }
func (f *fakePage) Now() time.Time           { return time.Now() }

func (f *fakePage) Rates() []*heddlev1.Rate {
	f.mu.Lock()
	defer f.mu.Unlock()
	return []*heddlev1.Rate{{Second: 1, Succeeded: f.rates}}
}

func (f *fakePage) Succeeded() (all, settled int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.succeeded, f.settled
}

func (f *fakePage) Subscribe(id uid.Workflow) api.Subscription { return f.hub.Subscribe(id) }

// touch changes a card, and tells.
func (f *fakePage) touch(card int) {
	f.mu.Lock()
	f.counts[card].Succeeded++
	f.mu.Unlock()
	f.hub.Notify([]uid.Workflow{{}}, nil)
}

func (f *fakePage) read() (totals, workflows int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.totals, f.workflows
}

func newFakePage(t *testing.T) (*fakePage, *Pages) {
	f := &fakePage{nodes: 3, leads: true, hub: NewWatchers(nil, nil, nil), counts: []*heddlev1.Counts{{Total: 1}, {Total: 2}, {Total: 3}}}
	return f, NewPages(t.Context(), f, f)
}

// sights collects what one watcher gets.
type sights struct {
	mu  sync.Mutex
	all []*heddlev1.Sight
}

func (s *sights) send(m *heddlev1.Sight) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, m)
	return nil
}

func (s *sights) take() []*heddlev1.Sight {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.all = nil }()
	return s.all
}

const nobodys = "00000000-0000-0000-0000-000000000000"

// However many watch, each thing is read once; changes come at most four times a
// second, and only what has changed; nothing is read when nobody looks.
func TestWatchersShareReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFakePage(t)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		watchers := make([]*sights, 40)
		for i := range watchers {
			watchers[i] = &sights{}
			wg.Go(func() {
				_ = h.Watch(ctx, &heddlev1.View{WorkflowId: nobodys, MaxCards: 400}, watchers[i].send)
			})
		}
		time.Sleep(100 * time.Millisecond)
		for i, w := range watchers {
			if got := w.take(); len(got) != 1 || len(got[0].GetWorkflow().GetCards()) != 3 || got[0].GetWorkflow().GetGraphVersion() != 3 ||
				got[0].GetTotals().GetWorkers() != 2 || got[0].GetTotals().GetFailed().GetN() != 12_000 || got[0].GetTotals().GetCancelled().GetN() != 9 {
				t.Fatalf("watcher %d got %v at once", i, got)
			}
		}
		totals, workflows := f.read()
		for range 500 {
			f.touch(1)
			time.Sleep(20 * time.Millisecond)
		}
		synctest.Wait()
		moreTotals, moreWorkflows := f.read()
		if moreTotals-totals > 12 || moreWorkflows-workflows > 42 || moreWorkflows-workflows < 38 {
			t.Errorf("in 10 s of changes %d reads of the totals, %d of the workflow", moreTotals-totals, moreWorkflows-workflows)
		}
		for i, w := range watchers {
			got := w.take()
			if len(got) < 30 || len(got) > 42 {
				t.Errorf("watcher %d got %d sights in 10 s", i, len(got))
			}
			for _, s := range got {
				if cards := s.GetWorkflow().GetCards(); len(cards) != 1 || cards[0].GetGroup() != 1 {
					t.Errorf("watcher %d got %v", i, s.GetWorkflow())
				}
			}
		}
		time.Sleep(25 * time.Second) // without news
		for i, w := range watchers {
			if got := w.take(); len(got) < 2 || len(got) > 4 {
				t.Errorf("watcher %d got %d sights in 25 s without news", i, len(got))
			}
		}
		cancel()
		wg.Wait()
		totals, workflows = f.read()
		time.Sleep(time.Hour)
		if a, b := f.read(); a != totals || b != workflows {
			t.Error("something was read while nobody looked")
		}
		h.Wait()
	})
}

func TestAnEndOrACommandShortensTheRestAfterASlowRead(t *testing.T) {
	for name, c := range map[string]struct {
		event     func(*fakePage, *Pages)
		wantReads int
	}{
		"a change":  {func(f *fakePage, _ *Pages) { f.touch(0) }, 0},
		"the end":   {func(f *fakePage, _ *Pages) { f.hub.Notify(nil, []uid.Workflow{{}}) }, 1},
		"a command": {func(_ *fakePage, p *Pages) { p.NoteCommand() }, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, pages := newFakePage(t)
			f.readTime = 3 * time.Second
			ctx, cancel := context.WithCancel(t.Context())
			defer pages.Wait()
			defer cancel()
			go func() { _ = pages.Watch(ctx, &heddlev1.View{WorkflowId: nobodys}, (&sights{}).send) }()
			time.Sleep(15 * time.Second) // the rest begins after the second read
			_, before := f.read()
			c.event(f, pages)
			time.Sleep(20 * time.Second)
			if _, after := f.read(); after-before != c.wantReads {
				t.Errorf("after %s: %d reads, want %d", name, after-before, c.wantReads)
			}
		})
	}
}

// Jobs that have just succeeded are counted before the statistics have them, and
// once when they do.
func TestSuccessesAreCountedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFakePage(t)
		for i, c := range []struct {
			succeeded, settled int64
			after              time.Duration
			want               int64
		}{{0, 0, 0, 5}, {3, 0, time.Second, 8}, {4, 3, time.Second, 9}, {4, 4, time.Second, 9}, {4, 4, 2 * dayInterval, 9}} {
			f.mu.Lock()
			f.succeeded, f.settled = c.succeeded, c.settled
			f.mu.Unlock()
			time.Sleep(c.after)
			totals, err := h.totals.Since(t.Context(), time.Now())
			if err != nil || totals.GetSucceeded().GetN() != c.want {
				t.Errorf("step %d: %v, %v; want %d", i, totals.GetSucceeded(), err, c.want)
			}
		}
		h.Wait()
	})
}

// Who comes back with a cursor gets what changed since; with one that this hub does
// not know, everything.
func TestLookBehindACursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFakePage(t)
		look := func(since uint64) *heddlev1.Sight {
			t.Helper()
			s, err := h.Look(t.Context(), &heddlev1.View{WorkflowId: nobodys, MaxCards: 400, Since: since})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			return s
		}
		first := look(0)
		f.touch(2)
		second := look(first.GetCursor())
		if cards := second.GetWorkflow().GetCards(); len(cards) != 1 || cards[0].GetGroup() != 2 || cards[0].GetCounts().GetSucceeded() != 1 {
			t.Errorf("behind the first: %v", cards)
		}
		if s := look(second.GetCursor()); len(s.GetWorkflow().GetCards()) != 0 || s.GetCursor() != second.GetCursor() {
			t.Errorf("without a change: %v", s.GetWorkflow())
		}
		f.touch(0)
		if cards := look(first.GetCursor()).GetWorkflow().GetCards(); len(cards) != 2 {
			t.Errorf("behind the first, after two changes: %v", cards)
		}
		if cards := look(12345).GetWorkflow().GetCards(); len(cards) != 3 {
			t.Errorf("behind a cursor of somebody else's: %v", cards)
		}
		f.mu.Lock()
		f.nodes, f.counts = 4, append(f.counts, &heddlev1.Counts{Total: 1})
		f.mu.Unlock()
		if s := look(second.GetCursor()); len(s.GetWorkflow().GetCards()) != 4 || s.GetWorkflow().GetGraphVersion() != 4 {
			t.Errorf("of a graph that has grown: %v", s.GetWorkflow())
		}
		// Forgotten after a minute: a cursor means nothing any more.
		last := look(0)
		time.Sleep(2 * time.Minute)
		if s := look(last.GetCursor()); len(s.GetWorkflow().GetCards()) != 4 {
			t.Errorf("after two minutes: %v", s.GetWorkflow())
		}
	})
}

// Without leadership nobody tells of changes: they are looked for every second.
func TestWatchOnAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, h := newFakePage(t)
		f.leads = false
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		got := &sights{}
		go func() { _ = h.Watch(ctx, &heddlev1.View{WorkflowId: nobodys, MaxCards: 400, Overview: true}, got.send) }()
		time.Sleep(100 * time.Millisecond)
		if s := got.take(); len(s) != 1 || len(s[0].GetOverview().GetMinutes()) != overviewMinutes || len(s[0].GetOverview().GetFailures()) != 1 || len(s[0].GetOverview().GetOpen()) != 1 {
			t.Fatalf("got %v at once", s)
		}
		f.mu.Lock()
		f.counts[0].Failed++
		f.mu.Unlock()
		time.Sleep(2 * time.Second)
		if s := got.take(); len(s) != 1 || len(s[0].GetWorkflow().GetCards()) != 1 {
			t.Errorf("two seconds after a change: %v", s)
		}
		f.mu.Lock()
		f.rates++
		f.mu.Unlock()
		time.Sleep(2 * time.Second)
		if s := got.take(); len(s) != 1 || len(s[0].GetWorkflow().GetCards()) != 0 || s[0].GetOverview().GetRates()[0].GetSucceeded() != 1 {
			t.Errorf("two seconds after another rate: %v", s)
		}
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		all := got.take()
		if n := len(all[len(all)-1].GetOverview().GetOpen()); n != 11 {
			t.Errorf("%d samples in ten minutes", n)
		}
		cancel()
		synctest.Wait()
	})
}

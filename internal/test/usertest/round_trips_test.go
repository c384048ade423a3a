package usertest

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// tripLog records the calls of a client, and the round trips from its engine to Postgres.
type tripLog struct {
	mu    sync.Mutex
	calls []string
	trips []string // the names of the statements in each
}

// tripCounts is what one operation costs. Polls are not among the calls, since they wait before it begins.
type tripCounts struct{ commits, trips, calls int }

var (
	statementName  = regexp.MustCompile(`^(?:-- name: )?(\S*)`)
	committingTrip = regexp.MustCompile(`(?i)COMMIT$|InsertJobs|AppendToSeat`)
)

func (l *tripLog) addTrip(statements ...*pgx.QueuedQuery) {
	var names []string
	for _, statement := range statements {
		names = append(names, statementName.FindStringSubmatch(statement.SQL)[1])
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(names, "BeatSeat") {
		l.trips = append(l.trips, strings.Join(names, " "))
	}
}

func (l *tripLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	l.addTrip(&pgx.QueuedQuery{SQL: data.SQL})
	return ctx
}

func (l *tripLog) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	l.addTrip(data.Batch.QueuedQueries...)
	return ctx
}

func (*tripLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*tripLog) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*tripLog) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

func (l *tripLog) intercept(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if method := path.Base(req.Spec().Procedure); method != "Poll" && method != "Heartbeat" {
			l.mu.Lock()
			l.calls = append(l.calls, method)
			l.mu.Unlock()
		}
		return next(ctx, req)
	}
}

// drain returns what has been recorded, and begins anew.
func (l *tripLog) drain() (counts tripCounts, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts = tripCounts{trips: len(l.trips), calls: len(l.calls)}
	for _, trip := range l.trips {
		if committingTrip.MatchString(trip) {
			counts.commits++
		}
	}
	text = strings.Join(slices.Concat(l.calls, l.trips), "\n")
	l.calls, l.trips = nil, nil
	return counts, text
}

// interceptCalls gives the place a new client, whose calls pass an interceptor.
func (p *place) interceptCalls(intercept connect.UnaryInterceptorFunc) {
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Logger: p.log.logger(), Interceptors: []connect.Interceptor{intercept}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(client.Close)
	p.c = client
}

// These are the counts in bench/README.md. The log is in Postgres, so its entries are among the commits.
// The test is not parallel, because it needs runs that are too short to meet background work.
func TestRoundTripsOfOneCaller(t *testing.T) {
	log := &tripLog{}
	p := openWith(t, func(cfg *engine.Config) {
		cfg.Ephemeral = false
		cfg.Discover = true
		cfg.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
			config.Tracer = log
			return nil
		}
	})
	p.interceptCalls(log.intercept)
	job := heddle.NewKind[int, int]("trips.job")
	steps := heddle.NewFlowKind[int, int]("trips.steps")
	strictSteps := heddle.NewFlowKind[int, int]("trips.strict").Strict()
	echo := heddle.NewFlowKind[int, int]("trips.echo")
	runSteps := func(f *heddle.Flow, n int) (int, error) {
		for range n {
			if err := heddle.DoStep(f, "step", func(context.Context) error { return nil }); err != nil {
				return 0, err
			}
		}
		return n, nil
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		job.Handle(w, func(_ context.Context, n int) (int, error) { return n, nil })
		steps.Handle(w, runSteps)
		strictSteps.Handle(w, runSteps)
		echo.Handle(w, func(f *heddle.Flow, _ int) (int, error) {
			for {
				f.Reply(item.Receive(f), nil)
			}
		})
	})
	echoRun := p.submit(echo.Job(0))
	postAndWait := func() {
		var reply string
		if err := item.Post(p.ctx, echoRun, "tea", heddle.PostOptions{Reply: &reply}); err != nil || reply != "tea" {
			t.Fatalf("the reply is %q, %v", reply, err)
		}
	}
	fourInARow := func() {
		wf := heddle.NewWorkflow("row")
		last := wf.Add(job.Job(0))
		for range 3 {
			last = wf.Add(job.Job(0)).After(last)
		}
		p.ends(p.submit(wf), heddle.Succeeded)
	}
	for _, c := range []struct {
		name string
		run  func()
		want tripCounts
	}{
		{"a job", func() { p.ends(p.submit(job.Job(0)), heddle.Succeeded) }, tripCounts{commits: 3, trips: 3, calls: 3}},
		{"a flow", func() { p.ends(p.submit(steps.Job(0)), heddle.Succeeded) }, tripCounts{commits: 3, trips: 3, calls: 3}},
		{"four steps", func() { p.ends(p.submit(steps.Job(4)), heddle.Succeeded) }, tripCounts{commits: 7, trips: 7, calls: 7}},
		{"four strict steps", func() { p.ends(p.submit(strictSteps.Job(4)), heddle.Succeeded) }, tripCounts{commits: 7, trips: 11, calls: 7}},
		{"four jobs in a row", fourInARow, tripCounts{commits: 9, trips: 13, calls: 6}},
		{"a message with its reply", postAndWait, tripCounts{commits: 3, trips: 6, calls: 3}},
	} {
		// Background work and stalls only add to the counts, so one undisturbed run shows what the operation needs.
		const maxRuns = 300
		var got tripCounts
		var text string
		for i := 0; i < maxRuns && got != c.want; i++ {
			log.drain()
			c.run()
			got, text = log.drain()
		}
		if got != c.want {
			t.Errorf("%s takes %+v, want %+v:\n%s", c.name, got, c.want, text)
		}
	}
}

// A sender keeps its address while the flow moves to new runs, and a repeat gets the reply to the first message.
func TestRepliesFollowAChain(t *testing.T) {
	p := open(t)
	counter := heddle.NewFlowKind[int, heddle.None]("trips.counter")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		counter.Do(w, func(f *heddle.Flow, count int) error {
			for i := range 3 {
				item.Receive(f)
				f.Reply(count+i, nil)
			}
			return counter.Again(count + 3)
		})
	})
	run := p.submit(counter.Job(0))
	for _, id := range "0122345607" {
		reply := -1
		err := item.Post(p.ctx, run, "", heddle.PostOptions{ID: string(id), Reply: &reply})
		if err != nil || reply != int(id-'0') {
			t.Fatalf("message %c: the reply is %d, %v", id, reply, err)
		}
	}
}

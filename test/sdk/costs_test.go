package sdk

import (
	"context"
	"fmt"
	"os"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// budgetsFile has what each workload may cost. bench/README.md explains its columns.
const budgetsFile = "../../bench/budgets.txt"

// costs has a number for each of costNames.
type costs map[string]int

var costNames = []string{"commits", "trips", "statements", "rows", "index-entries", "wal-bytes", "calls", "log-entries", "allocations"}

// headroomPercent is how far a cost may be above its budget. These two vary a little with the releases of Postgres and Go.
// The other costs have to be exact.
var headroomPercent = map[string]int{"wal-bytes": 3, "allocations": 5}

// keepTo reports whether all costs are as a budget says.
func (c costs) keepTo(budget costs) bool {
	for name, allowed := range budget {
		headroom, varies := headroomPercent[name]
		if c[name]*100 > allowed*(100+headroom) || !varies && c[name] < allowed {
			return false
		}
	}
	return true
}

// line returns the costs that a budget has, as a line of budgetsFile.
func (c costs) line(workload string, budget costs) string {
	cells := []string{workload}
	for _, name := range costNames {
		if _, isCounted := budget[name]; isCounted {
			cells = append(cells, strconv.Itoa(c[name]))
		} else {
			cells = append(cells, "-")
		}
	}
	return strings.Join(cells, "\t") + "\n"
}

// readBudgets returns the budgets by workload. A cost that the file has as "-" is not in its budget.
func readBudgets(t *testing.T) map[string]costs {
	t.Helper()
	budgets := map[string]costs{}
	for line := range strings.Lines(string(must(os.ReadFile(budgetsFile)))) {
		cells := strings.Fields(line)
		if len(cells) == 0 || cells[0] == "#" || cells[0] == "workload" {
			continue
		}
		if len(cells) != 1+len(costNames) {
			t.Fatalf("%s: the line %q needs a workload and %d costs", budgetsFile, line, len(costNames))
		}
		budget := costs{}
		for i, name := range costNames {
			// The race detector changes what is allocated.
			if cell := cells[1+i]; cell != "-" && (name != "allocations" || !rounds.Race) {
				budget[name] = must(strconv.Atoi(cell))
			}
		}
		budgets[cells[0]] = budget
	}
	return budgets
}

// tripLog records the calls of a client, and the round trips from its engine to Postgres.
type tripLog struct {
	mu    sync.Mutex
	calls []string
	trips [][]string // the names of the statements in each
}

var statementName = regexp.MustCompile(`^(?:-- name: )?(\S*)`)

func (l *tripLog) addTrip(statements ...*pgx.QueuedQuery) {
	var names []string
	for _, statement := range statements {
		names = append(names, statementName.FindStringSubmatch(statement.SQL)[1])
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(names, "BeatSeat") && !slices.Contains(names, "CheckWrites") { // these are periodic
		l.trips = append(l.trips, names)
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

// intercept leaves out polls, since they wait before the work begins.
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

// drain returns what has been recorded, and begins anew. The log is in Postgres here, so its entries are statements too.
func (l *tripLog) drain() (counts costs, story string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts = costs{"calls": len(l.calls)}
	lines := l.calls
	for _, trip := range l.trips {
		lines = append(lines, strings.Join(trip, " "))
		if slices.Contains(trip, "AppendToSeat") {
			counts["log-entries"]++
			continue
		}
		counts["trips"]++
		counts["statements"] += len(trip)
		commitsImplicitly := slices.Contains(trip, "InsertJobs") && !slices.Contains(trip, "BEGIN")
		if strings.EqualFold(trip[len(trip)-1], "COMMIT") || commitsImplicitly {
			counts["commits"]++
		}
	}
	l.calls, l.trips = nil, nil
	return counts, strings.Join(lines, "\n")
}

// interceptCalls replaces the client with one whose calls go through an interceptor.
func (p *place) interceptCalls(intercept connect.UnaryInterceptorFunc) {
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Logger: p.log.logger(), Interceptors: []connect.Interceptor{intercept}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(client.Close)
	p.c = client
}

// openWithTripLog opens an engine with its log in Postgres, and returns a pool for its database.
func openWithTripLog(t *testing.T) (*place, *tripLog, *pgxpool.Pool) {
	t.Helper()
	log := &tripLog{}
	var dsn string
	p := openWith(t, func(cfg *engine.Config) {
		dsn = cfg.Postgres
		cfg.Ephemeral = false
		cfg.Discover = true
		cfg.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
			config.Tracer = log
			return nil
		}
	})
	p.interceptCalls(log.intercept)
	db := must(pgxpool.New(p.ctx, dsn))
	t.Cleanup(db.Close)
	return p, log, db
}

// writesBetween counts the records of the WAL that write or lock rows of this database, apart from those of the engines' log.
// It leaves out what depends on how full a page is, or on the last checkpoint: splits, pruning and images of pages.
const writesBetween = `
	WITH records AS (
		SELECT resource_manager = 'Btree' AS in_index, record_type, record_length - fpi_length AS bytes
		  FROM public.pg_get_wal_records_info($1::pg_lsn, $2::pg_lsn)
		 WHERE resource_manager IN ('Heap', 'Heap2', 'Btree') AND record_type ~ 'INSERT|UPDATE|DELETE|LOCK'
		   AND NOT (resource_manager = 'Btree' AND record_type <> 'INSERT_LEAF')
		   AND substring(block_ref FROM 'rel \d+/(\d+/\d+)') = ANY(ARRAY(
		           SELECT d.oid || '/' || c.relfilenode FROM pg_class c, pg_database d
		            WHERE d.datname = current_database() AND c.relnamespace = 'heddle'::regnamespace AND c.relname !~ '^(seat|replicas|bearings)')))
	SELECT count(*) FILTER (WHERE NOT in_index AND record_type !~ 'LOCK'), count(*) FILTER (WHERE in_index), coalesce(sum(bytes), 0) FROM records`

// costMeter measures what some work costs an engine, its database, and the worker and client in this process.
type costMeter struct {
	*place
	log *tripLog
	db  *pgxpool.Pool
}

// flushWAL makes all commits so far readable in the WAL, which the servers of tests write late. It returns the position after them.
func (m *costMeter) flushWAL() (position string) {
	must(m.db.Exec(m.ctx, `SELECT set_config('synchronous_commit', 'on', true), pg_logical_emit_message(true, 'costs', '')`))
	m.ok(m.db.QueryRow(m.ctx, `SELECT pg_current_wal_flush_lsn()::text`).Scan(&position))
	return position
}

// measure returns the costs of a workload for each of its jobs, and its calls and statements as text.
func (m *costMeter) measure(w costedWorkload) (costs, string) {
	var before, after runtime.MemStats
	walStart := m.flushWAL()
	m.log.drain()
	runtime.ReadMemStats(&before)
	w.run()
	runtime.ReadMemStats(&after)
	measured, story := m.log.drain()
	var rows, indexEntries, walBytes int
	m.ok(m.db.QueryRow(m.ctx, writesBetween, walStart, m.flushWAL()).Scan(&rows, &indexEntries, &walBytes))
	measured["rows"] = rows
	measured["index-entries"] = indexEntries
	measured["wal-bytes"] = walBytes
	measured["allocations"] = int(after.Mallocs - before.Mallocs)
	for name, total := range measured {
		measured[name] = (total + w.jobs/2) / w.jobs
	}
	return measured, story
}

// costedWorkload is a line of budgetsFile. If begin is set, it is called before each run, and not measured.
type costedWorkload struct {
	name       string
	jobs       int
	begin, run func()
}

// costedWorkloads starts a worker, and returns the workloads that it serves.
func costedWorkloads(p *place) []costedWorkload {
	job := heddle.NewKind[int, int]("costs.job")
	gated := heddle.NewKind[int, int]("costs.gated")
	steps := heddle.NewFlowKind[int, int]("costs.steps")
	echo := heddle.NewFlowKind[int, int]("costs.echo").Versioned()
	row := heddle.NewFlowKind[int, int]("costs.row").Versioned()
	listen := heddle.NewFlowKind[int, int]("costs.listen").Versioned()
	started, mayEnd := make(chan struct{}, 1), make(chan struct{}, 1)
	passGate := func(ctx context.Context) error {
		started <- struct{}{}
		select {
		case <-mayEnd:
		case <-ctx.Done():
		}
		return nil
	}
	runSteps := func(f *heddle.Flow, n int) (int, error) {
		for range n {
			if err := heddle.DoStep(f, "step", func(context.Context) error { return nil }); err != nil {
				return 0, err
			}
		}
		return n, nil
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		job.Handle(w, func(ctx context.Context, n int) (_ int, err error) {
			for i := 0; i < n && err == nil; i++ {
				_, err = heddle.Step(ctx, strconv.Itoa(i), func(context.Context) (int, error) { return i, nil })
			}
			return n, err
		})
		gated.Handle(w, func(ctx context.Context, n int) (int, error) { return n, passGate(ctx) })
		steps.Handle(w, runSteps)
		echo.Handle(w, func(f *heddle.Flow, _ int) (int, error) {
			for {
				m := item.Take(f)
				m.Reply(m.Value, nil)
			}
		})
		row.Handle(w, func(f *heddle.Flow, children int) (n int, err error) {
			for i := 0; i < children && err == nil; i++ {
				n, err = gated.Run(f, i)
			}
			return n, err
		})
		listen.Handle(w, func(f *heddle.Flow, messages int) (int, error) {
			err := heddle.DoStep(f, "step", passGate)
			for i := 0; i < messages && err == nil; i++ {
				item.Receive(f)
				err = heddle.DoStep(f, "step", passGate)
			}
			return messages, err
		})
	})

	toEnd := func(work func() heddle.Work) func() {
		return func() { p.ends(p.submit(work()), heddle.Succeeded) }
	}
	inARow := func(kind heddle.Kind[int, int], jobs int) heddle.Work {
		wf := heddle.NewWorkflow("row")
		last := wf.Add(kind.Job(0))
		for range jobs - 1 {
			last = wf.Add(kind.Job(0)).After(last)
		}
		return wf
	}
	const jobsInBatch = 200
	sideBySide := func() heddle.Work {
		wf := heddle.NewWorkflow("batch")
		for range jobsInBatch {
			wf.Add(job.Job(0))
		}
		return wf
	}

	// The hops of flows and graphs are measured from the third on, each time in a new run, so that all have the same history.
	var current *heddle.Run
	var endCurrent func()
	nextJob := func() {
		mayEnd <- struct{}{}
		await.Receive(p.t, "the next job", started)
	}
	beginRow := func(messages int, work func() heddle.Work) func() {
		return func() {
			if endCurrent != nil {
				endCurrent()
			}
			current = p.submit(work())
			await.Receive(p.t, "the first job", started)
			for range messages {
				p.ok(item.Post(p.ctx, current, "tea"))
			}
			nextJob()
			endCurrent = func() {
				mayEnd <- struct{}{}
				p.ends(current, heddle.Succeeded)
			}
		}
	}
	var echoRun *heddle.Run
	postAndWait := func() {
		var reply string
		if err := item.Post(p.ctx, echoRun, "tea", heddle.PostOptions{Reply: &reply}); err != nil || reply != "tea" {
			p.t.Fatalf("the reply is %q, %v", reply, err)
		}
	}
	beginEcho := func() {
		echoRun = p.submit(echo.Job(0))
		postAndWait()
		postAndWait()
	}
	return []costedWorkload{
		{name: "job0", jobs: 1, run: toEnd(func() heddle.Work { return job.Job(0) })},
		{name: "job4", jobs: 1, run: toEnd(func() heddle.Work { return job.Job(4) })},
		{name: "flow0", jobs: 1, run: toEnd(func() heddle.Work { return steps.Job(0) })},
		{name: "flow4", jobs: 1, run: toEnd(func() heddle.Work { return steps.Job(4) })},
		{name: "graph4", jobs: 1, run: toEnd(func() heddle.Work { return inARow(job, 4) })},
		{name: "batch", jobs: jobsInBatch, run: toEnd(sideBySide)},
		{name: "reply", jobs: 1, begin: beginEcho, run: postAndWait},
		{name: "chain", jobs: 1, begin: beginRow(0, func() heddle.Work { return inARow(gated, 3) }), run: nextJob},
		{name: "row", jobs: 1, begin: beginRow(0, func() heddle.Work { return row.Job(3) }), run: nextJob},
		{name: "receive", jobs: 1, begin: beginRow(2, func() heddle.Work { return listen.Job(2) }), run: nextJob},
	}
}

// A change that raises a cost has to say so in budgetsFile.
// The test is not parallel, because it counts the allocations of the whole process.
func TestCostsKeepToTheirBudgets(t *testing.T) {
	p, log, db := openWithTripLog(t)
	if _, err := db.Exec(p.ctx, `CREATE EXTENSION pg_walinspect SCHEMA public`); err != nil {
		t.Fatalf("%v; install the contrib modules of Postgres", err)
	}
	meter := &costMeter{place: p, log: log, db: db}
	budgets := readBudgets(t)
	workloads := costedWorkloads(p)
	if len(budgets) != len(workloads) {
		t.Fatalf("%s has %d workloads, and the test has %d", budgetsFile, len(budgets), len(workloads))
	}
	var lines strings.Builder
	table := tabwriter.NewWriter(&lines, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "workload\t"+strings.Join(costNames, "\t"))
	for _, w := range workloads {
		budget := budgets[w.name]
		if len(budget) == 0 {
			t.Fatalf("%s has no budget for %s", budgetsFile, w.name)
		}
		measured, story, isWithin := meter.runWithin(budget, w)
		fmt.Fprint(table, measured.line(w.name, budget))
		if !isWithin {
			t.Errorf("%s does not cost what %s says. Its calls and round trips:\n%s", w.name, budgetsFile, story)
		}
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Logf("the costs:\n%s", &lines)
}

// runWithin runs a workload until it costs what its budget says. Background work, new connections and stalls only add
// to the costs, so one undisturbed run shows what the work needs. If there is none, it returns the medians of all runs.
func (m *costMeter) runWithin(budget costs, w costedWorkload) (measured costs, story string, isWithin bool) {
	const maxRuns = 100
	all := map[string][]int{}
	for range maxRuns {
		if w.begin != nil {
			w.begin()
		}
		measured, story = m.measure(w)
		if measured.keepTo(budget) {
			return measured, story, true
		}
		for _, name := range costNames {
			all[name] = append(all[name], measured[name])
		}
	}
	for name, values := range all {
		slices.Sort(values)
		measured[name] = values[maxRuns/2]
	}
	return measured, story, false
}

package views

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/schema"
)

var (
	bigJobs = flag.Int("big.jobs", 100_000, "ended jobs in the database of BenchmarkReads")
	bigDSN  = flag.String("big.dsn", "", "database that BenchmarkReads keeps, and fills if it is empty")
)

//go:embed testdata/big.sql
var bigSQL string

// slowestRead is the longest that a page may wait for an answer.
const slowestRead = 300 * time.Millisecond

// big is the database of testdata/big.sql, with two graphs as people submit
// them: one has ended, one has come half way.
type big struct {
	*opened
	ended, runs uid.Workflow
	begin       time.Time
}

func openBig(b *testing.B) *big {
	b.Helper()
	ctx := context.Background()
	var s *opened
	if *bigDSN == "" {
		s = openStore(b)
	} else {
		if err := schema.Migrate(ctx, *bigDSN, ""); err != nil {
			b.Fatal(err)
		}
		var err error
		s, err = openAt(ctx, pg.Config{DSN: *bigDSN})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(s.Close)
	}
	if queryInt(b, s, `SELECT count(*) FROM (SELECT FROM finished_jobs LIMIT 1) f`) == 0 {
		fillBig(b, s)
	}
	f := &big{opened: s}
	for name, id := range map[string]*uid.Workflow{"large, ended": &f.ended, "large, runs": &f.runs} {
		if err := s.main.QueryRow(ctx, `SELECT id FROM workflows WHERE name = $1`, name).Scan(id); err != nil {
			b.Fatal(err)
		}
	}
	var first uid.Workflow
	if err := s.main.QueryRow(ctx, `SELECT workflow_id FROM finished_jobs ORDER BY workflow_id LIMIT 1`).Scan(&first); err != nil {
		b.Fatal(err)
	}
	f.begin = uid.Time(first)
	return f
}

func fillBig(b *testing.B, s *opened) {
	b.Helper()
	ctx := context.Background()
	began := time.Now()
	for i := range 13 {
		if _, err := s.route(ctx, []string{"default", "bulk", "mail", "reports", "rare"}[i/3], []string{"send", "render", "charge"}[i%3]); err != nil {
			b.Fatal(err)
		}
	}
	conn, err := s.main.Acquire(ctx)
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Release()
	if _, err := conn.Exec(ctx, fmt.Sprintf("SET big.jobs = %d", *bigJobs)); err != nil {
		b.Fatal(err)
	}
	if _, err := conn.Conn().PgConn().Exec(ctx, bigSQL).ReadAll(); err != nil {
		b.Fatal(err)
	}
	largeGraph(b, s, "large, ended", true)
	largeGraph(b, s, "large, runs", false)
	if err := s.RetainMinutes(ctx); err != nil {
		b.Fatal(err)
	}
	for _, table := range []string{"finished_jobs", "workflows", "batches", "jobs", "attempts", "edges", "stats_minutely"} {
		exec(b, s, "VACUUM (ANALYZE) "+pgx.Identifier{table}.Sanitize())
	}
	b.Logf("%d ended jobs in %v", *bigJobs, time.Since(began).Round(time.Second))
}

// largeGraph submits a graph of a hundred thousand nodes: a batch of fifty
// thousand, and ten batches of chains. All of its jobs, or half of them, end.
func largeGraph(b *testing.B, s *opened, name string, all bool) {
	b.Helper()
	const wide, chains, long = 50_000, 500, 10
	sub := model.Submission{ID: newID(), Name: name}
	add := func(n model.NewNode) dag.ID {
		sub.Nodes = append(sub.Nodes, n)
		return dag.ID(len(sub.Nodes))
	}
	kinds := []string{"send", "render", "charge"}
	start := add(named("start", job("render")))
	mails := add(named("mails", batch("mails")))
	sub.Edges = append(sub.Edges, dag.Edge{Parent: start, Child: mails, On: dag.Succeeded})
	for i := range wide {
		add(in(mails, job(kinds[i%2])))
	}
	for i := range 10 {
		box := add(batch(fmt.Sprintf("chains %d", i)))
		sub.Edges = append(sub.Edges, dag.Edge{Parent: mails, Child: box, On: dag.Succeeded})
		for range chains {
			last := dag.ID(0)
			for k := range long {
				n := add(in(box, job(kinds[k%3])))
				if last != 0 {
					sub.Edges = append(sub.Edges, dag.Edge{Parent: last, Child: n, On: dag.Succeeded})
				}
				last = n
			}
		}
	}
	submitOne(b, s, sub)
	exec(b, s, `WITH d AS (DELETE FROM jobs WHERE workflow_id = $1 AND ($2 OR node <= $3) RETURNING *)
		INSERT INTO finished_jobs (workflow_id, run_at, started_at, finished_at, node, route, turn, batch, released_by, flags, outcome, priority, attempt, max_attempts, key, name, worker, args)
		SELECT workflow_id, run_at, run_at + node * interval '1 ms', run_at + node * interval '1 ms' + interval '3 s', node, route, 1, batch,
		       CASE WHEN batch > 2 AND node % 10 <> 0 THEN node - 1 END, 256, CASE WHEN node % 1000 = 999 THEN 2 ELSE 1 END, priority, 1, max_attempts, key, name, 'worker-1', args
		  FROM d ORDER BY node`, sub.ID, all, wide)
	exec(b, s, `INSERT INTO attempts (workflow_id, started_at, finished_at, node, turn, attempt, how, worker, error)
		SELECT workflow_id, started_at, finished_at, node, 0, 1, 1, 'worker-1', 'connection refused' FROM finished_jobs WHERE workflow_id = $1 AND node % 10 = 3`, sub.ID)
	exec(b, s, `UPDATE batches b SET succeeded = f.n, state = CASE WHEN f.n = b.total THEN 2 ELSE 1 END, outcome = CASE WHEN f.n = b.total THEN 1 ELSE 0 END, started_at = now(), finished_at = CASE WHEN f.n = b.total THEN now() END
		  FROM (SELECT batch, count(*)::int4 AS n FROM finished_jobs WHERE workflow_id = $1 GROUP BY 1) f WHERE b.workflow_id = $1 AND b.node = f.batch`, sub.ID)
	if all {
		exec(b, s, `UPDATE workflows SET state = 2, outcome = 1, succeeded = total, finished_at = now() WHERE id = $1`, sub.ID)
	}
}

// BenchmarkReads times what people look at, each read at its first and at later
// times, in a database as large as -big.jobs says:
//
//	go test ./engine/views -run '^$' -bench Reads -benchtime 20x -big.jobs 5000000 -big.dsn postgres://…/big
//
// A median beyond 300 ms is a failure.
func BenchmarkReads(b *testing.B) {
	f := openBig(b)
	for _, r := range f.reads(b) {
		b.Run(r.name, func(b *testing.B) {
			var took []time.Duration
			rows := 0
			for range b.N {
				began := time.Now()
				var err error
				rows, err = r.read(context.Background())
				if err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(began))
			}
			first := took[0]
			slices.Sort(took)
			half := took[len(took)/2]
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(first.Microseconds())/1000, "first-ms")
			b.ReportMetric(float64(half.Microseconds())/1000, "p50-ms")
			b.ReportMetric(float64(took[len(took)-1].Microseconds())/1000, "max-ms")
			b.ReportMetric(float64(rows), "rows")
			if half > slowestRead {
				b.Errorf("half of the answers take longer than %v, want %v", half, slowestRead)
			}
		})
	}
}

type bigRead struct {
	name string
	read func(context.Context) (rows int, err error)
}

func (f *big) reads(b *testing.B) []bigRead {
	b.Helper()
	var all []bigRead
	add := func(name string, read func(context.Context) (int, error)) { all = append(all, bigRead{name, read}) }
	jobs := func(name string, req *heddlev1.JobServiceListRequest) {
		add("jobs/"+name, func(ctx context.Context) (int, error) {
			resp, err := f.Jobs(ctx, req)
			return len(resp.GetJobs()), err
		})
	}
	states := func(s ...heddlev1.State) *heddlev1.JobServiceListRequest {
		return &heddlev1.JobServiceListRequest{States: s}
	}
	filter := func(m *heddlev1.JobFilter, s ...heddlev1.State) *heddlev1.JobServiceListRequest {
		return &heddlev1.JobServiceListRequest{States: s, Filter: m}
	}
	later := func(req *heddlev1.JobServiceListRequest, token string) *heddlev1.JobServiceListRequest {
		req = proto.CloneOf(req)
		req.PageToken = token
		return req
	}
	oldest := f.begin.Add(time.Minute)
	middle := f.begin.Add(time.Since(f.begin) / 2)
	byAge := func(at time.Time) string { return paging.Token(paging.Key{ID: uid.First(at)}) }
	byEnd := func(at time.Time) string { return paging.EndToken(paging.EndKey{At: at, Key: paging.LastKey}) }

	jobs("all", states())
	jobs("all/500", &heddlev1.JobServiceListRequest{PageSize: 500})
	jobs("all/middle", later(states(), byAge(middle)))
	jobs("all/last", later(states(), byAge(oldest)))
	for s := heddlev1.State_STATE_BLOCKED; s <= heddlev1.State_STATE_SKIPPED; s++ {
		word := map[heddlev1.State]string{1: "blocked", 2: "scheduled", 3: "available", 4: "running", 5: "retryable", 6: "succeeded", 7: "failed", 8: "cancelled", 9: "skipped"}[s]
		jobs(word, states(s))
		if s >= heddlev1.State_STATE_FAILED {
			jobs(word+"/last", later(states(s), byEnd(oldest)))
		}
	}
	failed := heddlev1.State_STATE_FAILED
	jobs("failed/500", &heddlev1.JobServiceListRequest{States: []heddlev1.State{failed}, PageSize: 500})
	jobs("not succeeded", states(failed, heddlev1.State_STATE_CANCELLED, heddlev1.State_STATE_SKIPPED))
	jobs("ended", states(heddlev1.State_STATE_SUCCEEDED, failed, heddlev1.State_STATE_CANCELLED, heddlev1.State_STATE_SKIPPED))
	for _, of := range []struct {
		name   string
		filter *heddlev1.JobFilter
	}{
		{"kind", &heddlev1.JobFilter{Kind: new("send")}},
		{"queue", &heddlev1.JobFilter{Queue: new("mail")}},
		{"rare queue", &heddlev1.JobFilter{Queue: new("rare")}},
		{"no queue", &heddlev1.JobFilter{Queue: new("nobody's")}},
		{"name", &heddlev1.JobFilter{Name: new("part-7")}},
		{"rare name", &heddlev1.JobFilter{Name: new("needle")}},
		{"no name", &heddlev1.JobFilter{Name: new("nobody's")}},
		{"tag", &heddlev1.JobFilter{Tag: new("urgent")}},
		{"no tag", &heddlev1.JobFilter{Tag: new("nobody's")}},
		{"error", &heddlev1.JobFilter{Error: new("10.0 refused")}},
		{"no error", &heddlev1.JobFilter{Error: new("nobody's")}},
		{"error group", &heddlev1.JobFilter{ErrorGroup: new(tables.ErrorGroup("timeout after 17 ms"))}},
		{"an hour", &heddlev1.JobFilter{From: timestamppb.New(middle), To: timestamppb.New(middle.Add(time.Hour))}},
		{"before", &heddlev1.JobFilter{To: timestamppb.New(oldest)}},
		{"workflow", &heddlev1.JobFilter{WorkflowId: new(f.ended.String())}},
		{"batch", &heddlev1.JobFilter{WorkflowId: new(f.ended.String()), Batch: proto.Int32(2)}},
		{"name in workflow", &heddlev1.JobFilter{WorkflowId: new(f.ended.String()), Name: new("start")}},
		{"no name in workflow", &heddlev1.JobFilter{WorkflowId: new(f.ended.String()), Name: new("nobody's")}},
	} {
		jobs("by "+of.name, filter(of.filter))
		jobs("by "+of.name+"/failed", filter(of.filter, failed))
		jobs("by "+of.name+"/succeeded", filter(of.filter, heddlev1.State_STATE_SUCCEEDED))
		jobs("by "+of.name+"/scheduled", filter(of.filter, heddlev1.State_STATE_SCHEDULED))
		jobs("by "+of.name+"/blocked", filter(of.filter, heddlev1.State_STATE_BLOCKED))
	}
	for _, by := range []string{"kind", "queue", "error"} {
		for name, m := range map[string]*heddlev1.JobFilter{"all": {}, "failed": {States: []heddlev1.State{failed}}, "rare": {Name: new("needle")}} {
			add("groups/by "+by+"/"+name, func(ctx context.Context) (int, error) {
				resp, err := f.JobGroups(ctx, &heddlev1.JobServiceGroupsRequest{Filter: m, By: by})
				return len(resp.GetGroups()), err
			})
		}
	}
	for name, req := range map[string]*heddlev1.StatsServiceFailuresRequest{"all": {}, "kind": {Kind: "send"}, "rare queue": {Queue: "rare"}} {
		add("failures/"+name, func(ctx context.Context) (int, error) {
			resp, err := f.Failures(ctx, req)
			return len(resp.GetGroups()), err
		})
	}
	f.listsOfGraphs(add, byAge(oldest))
	f.totals(add)
	f.graphs(add)
	slices.SortFunc(all, func(a, b bigRead) int { return strings.Compare(a.name, b.name) })
	return all
}

func (f *big) listsOfGraphs(add func(string, func(context.Context) (int, error)), last string) {
	running, ended := heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_SUCCEEDED
	for name, req := range map[string]*heddlev1.ListRequest{
		"all": {}, "all/500": {PageSize: 500}, "last": {PageToken: last}, "running": {States: []heddlev1.State{running}}, "failed": {States: []heddlev1.State{heddlev1.State_STATE_FAILED}},
		"cancelled": {States: []heddlev1.State{heddlev1.State_STATE_CANCELLED}}, "by name": {Name: "campaign-3"}, "by rare name": {Name: "needle"},
		"by part of a name": {Search: "eedl"}, "by no text": {Search: "nobody's"}, "failed/with causes": {States: []heddlev1.State{heddlev1.State_STATE_FAILED}, WithCauses: true},
		"by no name": {Name: "nobody's"}, "ended/by rare name": {Name: "needle", States: []heddlev1.State{ended}}, "running/by rare name": {Name: "needle", States: []heddlev1.State{running}},
	} {
		add("workflows/"+name, func(ctx context.Context) (int, error) {
			resp, err := f.Workflows(ctx, req)
			return len(resp.GetWorkflows()), err
		})
	}
	for name, req := range map[string]*heddlev1.BatchServiceListRequest{
		"all": {}, "all/500": {PageSize: 500}, "last": {PageToken: last}, "running": {States: []heddlev1.State{running}}, "blocked": {States: []heddlev1.State{heddlev1.State_STATE_BLOCKED}},
		"failed": {States: []heddlev1.State{heddlev1.State_STATE_FAILED}}, "by rare name": {Name: "needle"}, "by no name": {Name: "nobody's"},
		"running/by no name": {Name: "nobody's", States: []heddlev1.State{running}}, "workflow": {WorkflowId: f.runs.String()},
	} {
		add("batches/"+name, func(ctx context.Context) (int, error) {
			resp, err := f.Batches(ctx, req)
			return len(resp.GetBatches()), err
		})
	}
	for name, req := range map[string]*heddlev1.OperationServiceListRequest{"running": {Running: true}} {
		add("operations/"+name, func(ctx context.Context) (int, error) {
			resp, err := f.Operations(ctx, req)
			return len(resp.GetOperations()), err
		})
	}
}

func (f *big) totals(add func(string, func(context.Context) (int, error))) {
	add("totals", func(ctx context.Context) (int, error) { _, err := f.Totals(ctx); return 1, err })
	add("queues", func(ctx context.Context) (int, error) { q, err := f.Queues(ctx); return len(q), err })
	add("problems", func(ctx context.Context) (int, error) {
		_, err := f.Problems(ctx, model.ProblemSearch{Serves: func(_, _ string) (bool, bool) { return true, true }})
		return 1, err
	})
	add("kinds", func(ctx context.Context) (int, error) { k, err := f.Kinds(ctx, nil); return len(k.GetKinds()), err })
	add("last day", func(ctx context.Context) (int, error) { _, err := f.LastDay(ctx); return 1, err })
	add("last hour", func(ctx context.Context) (int, error) { m, err := f.LastMinutes(ctx, 60); return len(m), err })
	add("database", func(ctx context.Context) (int, error) {
		_, err := f.Database(ctx, &heddlev1.StatsServiceDatabaseRequest{})
		return 1, err
	})
	for name, days := range map[string]int{"day": 1, "month": 30} {
		add("history/"+name, func(ctx context.Context) (int, error) {
			resp, err := f.History(ctx, &heddlev1.StatsServiceHistoryRequest{From: timestamppb.New(time.Now().AddDate(0, 0, -days))})
			return len(resp.GetPoints()), err
		})
	}
}

// graphs reads what the page of a workflow shows, of the two that are large.
func (f *big) graphs(add func(string, func(context.Context) (int, error))) {
	for name, id := range map[string]uid.Workflow{"ended": f.ended, "runs": f.runs} {
		of := func(what string, read func(context.Context) (int, error)) { add("graph/"+name+"/"+what, read) }
		of("workflow", func(ctx context.Context) (int, error) { _, err := f.Workflow(ctx, id); return 1, err })
		of("graph", func(ctx context.Context) (int, error) {
			g, err := f.Graph(ctx, id, nil)
			return len(g.GetCards()), err
		})
		of("mosaic", func(ctx context.Context) (int, error) {
			m, err := f.Mosaic(ctx, id, &heddlev1.MosaicRequest{Group: 2})
			return len(m.GetStates()), err
		})
		of("members", func(ctx context.Context) (int, error) {
			m, err := f.Members(ctx, id, &heddlev1.MembersRequest{Group: 2})
			return len(m.GetJobs()), err
		})
		of("members/failed", func(ctx context.Context) (int, error) {
			m, err := f.Members(ctx, id, &heddlev1.MembersRequest{Group: 2, States: []heddlev1.State{heddlev1.State_STATE_FAILED}})
			return len(m.GetJobs()), err
		})
		of("members/none", func(ctx context.Context) (int, error) {
			m, err := f.Members(ctx, id, &heddlev1.MembersRequest{Group: 2, States: []heddlev1.State{heddlev1.State_STATE_SKIPPED}})
			return len(m.GetJobs()), err
		})
		of("timeline", func(ctx context.Context) (int, error) {
			t, err := f.TimelineOf(ctx, id, &heddlev1.TimelineRequest{})
			return len(t.GetRows()), err
		})
		of("timeline of a card", func(ctx context.Context) (int, error) {
			t, err := f.TimelineOf(ctx, id, &heddlev1.TimelineRequest{Group: proto.Int32(2)})
			return len(t.GetJobs()), err
		})
		of("critical path", func(ctx context.Context) (int, error) {
			p, err := f.CriticalPath(ctx, id, &heddlev1.CriticalPathRequest{})
			return len(p.GetSteps()), err
		})
		of("events", func(ctx context.Context) (int, error) {
			e, err := f.Events(ctx, id, &heddlev1.EventsRequest{})
			return len(e.GetEvents()), err
		})
		of("nodes", func(ctx context.Context) (int, error) {
			n, err := f.Nodes(ctx, id, AllNodes, &heddlev1.NodesRequest{}, nil)
			return len(n.GetJobs()), err
		})
		of("nodes/skipped", func(ctx context.Context) (int, error) {
			n, err := f.Nodes(ctx, id, AllNodes, &heddlev1.NodesRequest{States: []heddlev1.State{heddlev1.State_STATE_SKIPPED}}, nil)
			return len(n.GetJobs()), err
		})
		for what, node := range map[string]int32{"start": 1, "batch": 2, "last": 100_012} {
			of("lineage of "+what, func(ctx context.Context) (int, error) {
				l, err := f.Lineage(ctx, id, &heddlev1.LineageRequest{Node: node})
				return len(l.GetNodes()), err
			})
		}
		of("batch", func(ctx context.Context) (int, error) { _, err := f.Batch(ctx, id, 2); return 1, err })
		of("root batch", func(ctx context.Context) (int, error) { _, err := f.Batch(ctx, id, 0); return 1, err })
		of("job", func(ctx context.Context) (int, error) {
			_, err := f.Job(ctx, uid.Job{Workflow: id, Node: 60_000})
			return 1, err
		})
	}
}

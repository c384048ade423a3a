package store

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/retention"
	"github.com/heddle-io/heddle/engine/internal/targets"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/test/storetest"
	"github.com/heddle-io/heddle/internal/uid"
)

// watchedStore is a store with a watcher that only moves when the test says so.
type watchedStore struct {
	*opened
	t       *testing.T
	reign   model.Reign
	watcher *targets.Watcher
	// beforeDelivery runs once, after the watcher has seen that a target has ended.
	beforeDelivery func()
	parts          [][]uid.Job // the waits of each delivery
}

func openWatched(t *testing.T) *watchedStore {
	s := &watchedStore{opened: openStore(t), t: t}
	s.reign = storetest.NewReign(t, s)
	s.watcher = s.NewTargetWatcher(s)
	return s
}

func (s *watchedStore) ImportInbox(context.Context) {}

func (s *watchedStore) Update(ctx context.Context, decisions []targets.Decision) error {
	return s.UpdateRunWaits(ctx, s.reign, decisions)
}

func (s *watchedStore) Deliver(ctx context.Context, expected []targets.Decision) ([]targets.Decision, error) {
	if s.beforeDelivery != nil {
		s.beforeDelivery()
		s.beforeDelivery = nil
	}
	var jobs []uid.Job
	for i := range expected {
		jobs = append(jobs, expected[i].Job())
	}
	s.parts = append(s.parts, jobs)
	decisions, eff, err := s.DeliverEnds(ctx, s.reign, jobs)
	s.watcher.NoteEffects(&eff)
	return decisions, err
}

func (s *watchedStore) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// settle lets the watcher work until it has nothing to do for a second.
func (s *watchedStore) settle() {
	s.t.Helper()
	for {
		pause, err := s.watcher.Step(s.t.Context())
		s.check(err)
		select {
		case <-s.watcher.Woken():
		default:
			if pause > time.Second {
				return
			}
		}
	}
}

func waitNode(target model.Target) model.NewNode {
	return model.NewNode{Job: &model.Job{Kind: model.KindEnded, Queue: model.WaitQueue, Priority: model.WaitPriority, RunAt: model.Never, MaxAttempts: 1, Target: &target}}
}

func wholeRun(id uid.Workflow) model.Target { return model.Target{ID: uid.Job{Workflow: id}} }

func (s *watchedStore) submitGraph(nodes []model.NewNode, edges ...dag.Edge) uid.Workflow {
	result := storetest.SubmitOne(s.t, s, storetest.GraphOf(nodes, edges...))
	s.watcher.NoteSubmitted(result.Ready, result.Lanes)
	return result.ID
}

func (s *watchedStore) submitWaits(n int, target model.Target) uid.Workflow {
	return s.submitGraph(slices.Repeat([]model.NewNode{waitNode(target)}, n))
}

func (s *watchedStore) submitJob() uid.Workflow {
	return storetest.SubmitOne(s.t, s, storetest.Lone("import")).ID
}

// finishJob ends the first ready job of a run. The watcher is not told.
func (s *watchedStore) finishJob(id uid.Workflow, ending model.Ending) *model.Effects {
	return new(storetest.MustFlush(s.t, s, s.reign, storetest.Finish(storetest.ReadyOf(s.t, s, id)[0], ending)))
}

// expect settles, and checks the outcome of a run, which is 0 while it is open, and the error of its node 1.
func (s *watchedStore) expect(id uid.Workflow, want dag.Outcome, wantText string) {
	s.t.Helper()
	s.settle()
	var outcome int16
	var text string
	s.check(s.Pool().QueryRow(s.t.Context(), `SELECT outcome, coalesce((SELECT error FROM finished_jobs WHERE workflow_id = $1 AND node = 1), '') FROM workflows WHERE id = $1`, id).Scan(&outcome, &text))
	if dag.Outcome(outcome) != want || !strings.Contains(text, wantText) {
		s.t.Fatalf("the run has the outcome %d and the error %q, want %d and %q", outcome, text, want, wantText)
	}
}

func TestRunWaitDeliveryReadsAfresh(t *testing.T) {
	s := openWatched(t)
	ctx := t.Context()
	failTarget := func() (target, waiter uid.Workflow) {
		target = s.submitJob()
		waiter = s.submitWaits(1, wholeRun(target))
		s.expect(waiter, 0, "")
		s.watcher.NoteEffects(s.finishJob(target, model.EndFailed))
		return target, waiter
	}

	target, waiter := failTarget()
	s.beforeDelivery = func() {
		_, _, err := s.Retry(ctx, s.reign, target, model.Retry{}, nil)
		s.check(err)
	}
	s.expect(waiter, 0, "")
	s.watcher.NoteEffects(s.finishJob(target, model.EndSucceeded))
	s.expect(waiter, dag.Succeeded, "")

	target, waiter = failTarget()
	s.beforeDelivery = func() { s.check(s.Delete(ctx, target)) }
	s.expect(waiter, dag.Failed, "was deleted")

	_, waiter = failTarget()
	s.beforeDelivery = func() {
		_, err := s.Cancel(ctx, s.reign, waiter, dag.Root, false, nil)
		s.check(err)
	}
	s.expect(waiter, dag.Cancelled, "")
	s.check(s.Delete(ctx, waiter))
	if n := storetest.QueryInt(t, s, `SELECT count(*) FROM run_waits WHERE workflow_id = $1`, waiter); n != 0 {
		t.Errorf("a deleted run has left %d rows", n)
	}
}

func TestRunWaitsSurviveTheLossOfEvents(t *testing.T) {
	s := openWatched(t)
	target := s.submitJob()
	released := s.submitWaits(1200, wholeRun(target))
	blocked := s.submitGraph([]model.NewNode{waitNode(wholeRun(target)), storetest.Job("first")}, dag.Edge{Parent: 2, Child: 1, On: dag.Succeeded})
	s.settle()
	s.finishJob(target, model.EndSucceeded)
	s.finishJob(blocked, model.EndSucceeded)

	locking, err := s.Pool().Begin(t.Context()) // a delivery must not need the target's row
	s.check(err)
	defer func() { s.check(locking.Rollback(t.Context())) }()
	_, err = locking.Exec(t.Context(), `SELECT FROM finished_jobs WHERE workflow_id = $1 FOR UPDATE`, target)
	s.check(err)

	s.watcher = s.NewTargetWatcher(s)
	s.expect(released, dag.Succeeded, "")
	s.expect(blocked, dag.Succeeded, "")
}

func TestRunWaitsBeyondTheReadyLimitAreFound(t *testing.T) {
	s := openWatched(t)
	target := s.submitJob()
	s.finishJob(target, model.EndSucceeded)
	nodes := []model.NewNode{storetest.Job("first")}
	var edges []dag.Edge
	for range model.ReadyLimit + 10 {
		nodes = append(nodes, waitNode(wholeRun(target)))
		edges = append(edges, dag.Edge{Parent: 1, Child: dag.ID(len(nodes)), On: dag.Succeeded})
	}
	waiter := s.submitGraph(nodes, edges...)
	s.expect(waiter, 0, "")
	s.watcher.NoteEffects(s.finishJob(waiter, model.EndSucceeded))
	s.expect(waiter, dag.Succeeded, "")
}

func TestRunWaitsOfOneTargetDoNotHoldUpOthers(t *testing.T) {
	s := openWatched(t)
	popular, other := s.submitJob(), s.submitJob()
	many, one := s.submitWaits(2000, wholeRun(popular)), s.submitWaits(1, wholeRun(other))
	s.settle()
	s.watcher.NoteEffects(s.finishJob(popular, model.EndSucceeded))
	s.beforeDelivery = func() { s.watcher.NoteEffects(s.finishJob(other, model.EndSucceeded)) }
	s.expect(many, dag.Succeeded, "")
	turn := slices.IndexFunc(s.parts, func(part []uid.Job) bool { return slices.Contains(part, uid.Job{Workflow: one, Node: 1}) })
	if len(s.parts) < 5 || turn < 0 || turn > 2 {
		t.Errorf("the other wait was in part %d of %d", turn+1, len(s.parts))
	}
}

// The statements keep the plans that they have got while the tables were empty.
func TestRunWaitStatementsReadOnlyTheirRows(t *testing.T) {
	s := openWatched(t)
	ctx := t.Context()
	conn, err := s.urgentPool.Acquire(ctx)
	s.check(err)
	defer conn.Release()
	rowsRead := func(target, waiter uid.Workflow) int64 {
		const sum = `SELECT sum(pg_stat_get_xact_tuples_returned(oid))::int8 FROM pg_class WHERE relnamespace = current_schema()::regnamespace`
		tx, err := conn.Begin(ctx)
		s.check(err)
		defer func() { s.check(tx.Rollback(ctx)) }()
		var before, after int64
		s.check(tx.QueryRow(ctx, sum).Scan(&before))
		q := db.New(tx)
		_, err = q.RunWaitsFor(ctx, db.RunWaitsForParams{Target: target, AfterID: waiter, AfterNode: 1500, MaxRows: 5})
		s.check(err)
		_, err = q.RunWaitsFor(ctx, db.RunWaitsForParams{Target: target, Path: "none", MaxRows: 5})
		s.check(err)
		_, err = q.OpenRunWaits(ctx, db.OpenRunWaitsParams{AfterID: waiter, AfterNode: 1500, LastID: waiter, MaxRows: 5})
		s.check(err)
		_, err = q.NextDueRunWaits(ctx, db.NextDueRunWaitsParams{MaxRows: 5})
		s.check(err)
		waits, err := targets.ReadWithResults(ctx, q, []uid.Job{{Workflow: waiter, Node: 1}, {Workflow: waiter, Node: 1500}})
		s.check(err)
		decisions, err := targets.Decide(ctx, q, waits)
		s.check(err)
		s.check(q.UpdateRunWaits(ctx, targets.Updates(decisions)))
		_, err = tx.Exec(ctx, `SELECT heddle_is_awaited($1), heddle_is_awaited($2), heddle_node_at($2, 'w2999')`, target, waiter)
		s.check(err)
		s.check(tx.QueryRow(ctx, sum).Scan(&after))
		return after - before
	}
	storetest.Exec(t, s, `VACUUM ANALYZE run_waits, jobs, workflows`)
	target := s.submitJob()
	rowsRead(target, s.submitWaits(1, wholeRun(target)))
	nodes := make([]model.NewNode, 3000)
	for i := range nodes {
		nodes[i] = storetest.Named(fmt.Sprint("w", i), waitNode(wholeRun(target)))
	}
	waiter := s.submitGraph(nodes)
	for _, statistics := range []string{"old", "new"} {
		if n := rowsRead(target, waiter); n == 0 || n > 100 {
			t.Errorf("with %s statistics, the statements read %d rows", statistics, n)
		}
		storetest.Exec(t, s, `ANALYZE run_waits, jobs, workflows`)
	}
}

func TestRetentionKeepsTheTargetsOfRunWaits(t *testing.T) {
	const keep = 3 * 24 * time.Hour
	for name, retain := range map[string]func(*Store, context.Context) (int64, error){
		"by days": func(s *Store, ctx context.Context) (int64, error) { return s.Retain(ctx, keep) },
		"by rules": func(s *Store, ctx context.Context) (int64, error) {
			return s.RetainByRules(ctx, retention.Policy{Default: keep, Rules: []retention.Rule{{Outcome: dag.Failed, Keep: 10 * keep}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := openWatched(t)
			job, graph, unwanted := endedLone(t, s.opened, 5), endedGraph(t, s.opened, 5), endedLone(t, s.opened, 5)
			storetest.Exec(t, s, `UPDATE finished_jobs SET outcome = 2 WHERE workflow_id = $1`, endedLone(t, s.opened, 5)) // the rules keep this day
			keyed, joined, lastOfChain := endedLone(t, s.opened, 7), endedLone(t, s.opened, 9), endedLone(t, s.opened, 11)
			joiner, firstOfChain := storetest.NewID(), storetest.IDAt(daysAgo(30))
			storetest.Exec(t, s, `INSERT INTO keyed (workflow_id, run, key, work) VALUES ($1, $1, 'a', ''), ($2, $2, 'b', ''), ($3, $2, 'b', '')`, keyed, joined, joiner)
			storetest.Exec(t, s, `INSERT INTO flows (workflow_id, node, origin) VALUES ($1, 1, $2)`, lastOfChain, firstOfChain)
			nodes := []model.NewNode{storetest.Job("first"), storetest.Batch("later")}
			for _, target := range []model.Target{wholeRun(job), {ID: uid.Job{Workflow: graph}, Path: "emails/first/a"}, {Unique: "a"}, wholeRun(joiner), wholeRun(firstOfChain)} {
				nodes = append(nodes, storetest.In(2, waitNode(target)))
			}
			waiter := s.submitGraph(nodes, dag.Edge{Parent: 1, Child: 2, On: dag.Succeeded})
			retainAndCount := func(want int64) {
				t.Helper()
				_, err := retain(s.Store, t.Context())
				s.check(err)
				runs := []uid.Workflow{job, graph, unwanted, keyed, joined, lastOfChain}
				if n := storetest.QueryInt(t, s, `SELECT count(*) FROM finished_jobs WHERE workflow_id = ANY($1) AND node = 1`, runs); n != want {
					t.Fatalf("%d runs are left, want %d", n, want)
				}
			}
			retainAndCount(5)
			s.settle()
			retainAndCount(5)
			s.watcher.NoteEffects(s.finishJob(waiter, model.EndSucceeded))
			s.expect(waiter, dag.Succeeded, "")
			retainAndCount(0)
		})
	}
}

func TestRunWaitCountsTheInboxAsOpen(t *testing.T) {
	s := openWatched(t)
	target := storetest.Lone("import")
	storetest.Exec(t, s, `INSERT INTO submissions (workflow_id, part, parts, body) VALUES ($1, 0, 1, '')`, target.ID)
	waiter := s.submitWaits(1, wholeRun(target.ID))
	storetest.Exec(t, s, `UPDATE run_waits SET sought_since = now() - interval '1 hour'`)
	s.expect(waiter, 0, "")
	_, err := s.Import(t.Context(), func([]byte) (model.Submission, error) { return target, nil }, 1)
	s.check(err)
	s.watcher.NoteEffects(s.finishJob(target.ID, model.EndSucceeded))
	s.expect(waiter, dag.Succeeded, "")
}

//go:build slow

package store

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/unique"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// everyCommit looks, at every commit, for a key that two runs hold which have not ended,
// and for one whose run is not the holder. The lock puts the commits in an order.
const everyCommit = `
CREATE FUNCTION once() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE wrong text;
BEGIN
    PERFORM pg_advisory_xact_lock(99);
    SELECT string_agg(d.key || ' ' || d.workflow_id || ' holder ' || coalesce(k.workflow_id::text, 'none'), ', ') INTO wrong
      FROM (SELECT workflow_id AS id FROM jobs WHERE node = 1 AND batch IS NULL UNION ALL SELECT id FROM workflows WHERE state <> 2) o
      JOIN keyed d ON d.workflow_id = o.id LEFT JOIN unique_keys k ON k.key = d.key
     WHERE k.workflow_id IS DISTINCT FROM o.id;
    IF wrong IS NOT NULL THEN RAISE EXCEPTION 'not the only one: %', wrong USING ERRCODE = 'XX001'; END IF;
    RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER once AFTER INSERT ON jobs DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION once();
CREATE CONSTRAINT TRIGGER once AFTER INSERT OR UPDATE ON workflows DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION once();
CREATE CONSTRAINT TRIGGER once AFTER INSERT OR UPDATE OR DELETE ON unique_keys DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION once()`

// Everything happens at once, connections break, and at every commit each key has at
// most one run that has not ended. In the end, every submission is led to a run.
func TestOneRunAtEveryCommit(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	submitOne(t, s, keyedJob(t, "first", joins)) // its routes
	exec(t, s, everyCommit)
	if _, err := s.mainPool.Exec(t.Context(), `DELETE FROM unique_keys`); err == nil {
		t.Fatal("nobody minds that a run has lost its key")
	}
	s.Keys.Replace = func(ctx context.Context, holder uid.Workflow, sub *model.Submission) (uid.Workflow, error) {
		run, _, err := s.Store.Replace(ctx, reign, holder, sub, nil)
		if errors.Is(err, model.ErrNotFound) || errors.Is(err, model.ErrRefused) {
			err = unique.ErrMoved
		}
		return run, err
	}
	ctx := t.Context()
	wrong := func(what string, err error) {
		if err != nil && !isCallersFault(err) && !Transient(err) {
			t.Errorf("%s: %v", what, err)
		}
	}
	var left atomic.Int64
	left.Store(rounds.Of[int64](5, 30))
	var mu sync.Mutex
	sent := map[uid.Workflow]model.Submission{}
	var wg sync.WaitGroup
	several := func(n int, act func(r *rand.Rand)) {
		for i := range n {
			r := rand.New(rand.NewPCG(uint64(n), uint64(i)))
			wg.Go(func() {
				for left.Load() > 0 && !t.Failed() {
					act(r)
				}
			})
		}
	}
	several(6, func(r *rand.Rand) {
		left.Add(-1)
		subs := make([]model.Submission, 1+r.IntN(4))
		for i := range subs {
			change := []func(*heddlev1.Submission){}
			key := r.IntN(6)
			if key%2 == 0 {
				change = append(change, graphWith("a"))
			}
			conflict := []heddlev1.OnConflict{joins, replaces, runAgain}[r.IntN(3)]
			subs[i] = keyedJob(t, fmt.Sprint(key), conflict, change...)
		}
		if r.IntN(3) == 0 { // in a transaction of their own
			for _, sub := range subs {
				if body := sub.Unique.Body; body != nil {
					_, err := s.mainPool.Exec(ctx, `INSERT INTO submissions (workflow_id, part, parts, body) VALUES ($1, 0, 1, $2)`, sub.ID, body)
					wrong("write into the inbox", err)
				}
			}
			return
		}
		for i, out := range s.Submit(ctx, subs) {
			if out.Err != nil {
				wrong("submit", out.Err)
				out = s.Submit(ctx, subs[i:i+1])[0] // as its sender does
			}
			if out.Err == nil {
				mu.Lock()
				sent[subs[i].ID] = subs[i]
				mu.Unlock()
			}
		}
	})
	running := func(r *rand.Rand) (run uid.Workflow, items []model.Finish) {
		rows, err := s.mainPool.Query(ctx, `SELECT workflow_id, turn, coalesce(batch, -1), coalesce(flags, 0) FROM jobs WHERE state = 1 ORDER BY random() LIMIT 1`)
		if err == nil {
			var item model.Finish
			_, err = pgx.ForEachRow(rows, []any{&item.Job.Workflow, &item.Turn, &item.Batch, &item.Flags}, func() error {
				item.Job.Node, item.Worker, item.Ending = 1, "w", model.EndFailed
				run, items = item.Job.Workflow, append(items, item)
				return nil
			})
		}
		wrong("look for a job", err)
		return run, items
	}
	several(3, func(r *rand.Rand) {
		run, items := running(r)
		if len(items) == 0 {
			return
		}
		if r.IntN(4) == 0 {
			_, err := s.Cancel(ctx, reign, run, dag.Root, true, nil)
			wrong("cancel", err)
			return
		}
		_, _, err := s.Flush(ctx, reign, append(items, items...)) // one of them is stale
		wrong("flush", err)
	})
	several(1, func(r *rand.Rand) {
		var run uid.Workflow
		err := s.mainPool.QueryRow(ctx, `SELECT workflow_id FROM finished_jobs ORDER BY random() LIMIT 1`).Scan(&run)
		if errors.Is(err, pgx.ErrNoRows) {
			return
		}
		wrong("look for an end", err)
		switch r.IntN(3) {
		case 0:
			_, _, err = s.Retry(ctx, reign, run, model.Retry{}, nil)
		case 1:
			_, _, _, _, err = s.Append(ctx, AppendRequest{Reign: &reign, ID: run, Chunk: model.Chunk{Nodes: []model.NewNode{job("a")}}})
		default:
			_, err = s.mainPool.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() ORDER BY random() LIMIT 1`)
		}
		wrong("bring back", err)
	})
	several(2, func(*rand.Rand) {
		done, err := s.Import(ctx, wire.DefaultLimits().Decode, 100)
		wrong("import", err)
		for _, d := range done {
			wrong("import "+d.ID.String(), d.Err)
		}
	})
	wg.Wait()
	if t.Failed() {
		return
	}
	for open := true; open; {
		importAll(t, s)
		run, _ := running(nil)
		open = run != (uid.Workflow{})
		if open {
			if _, err := s.Cancel(ctx, reign, run, dag.Root, true, nil); err != nil {
				t.Fatal(err)
			}
		}
		open = open || queryInt(t, s, `SELECT count(*) FROM submissions`) > 0
	}
	if n := queryInt(t, s, `SELECT count(*) FROM unique_keys`); n != 0 {
		t.Errorf("%d keys are left", n)
	}
	lost := queryInt(t, s, `SELECT count(*) FROM keyed d WHERE NOT EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = d.run)`)
	if noted := queryInt(t, s, `SELECT count(*) FROM keyed`); lost != 0 || noted < int64(len(sent)) {
		t.Errorf("%d submissions were answered, %d noted, and %d lead to no run", len(sent), noted, lost)
	}
	t.Logf("%d submissions, %d runs", len(sent), queryInt(t, s, `SELECT count(DISTINCT run) FROM keyed`))
}

// A submission asks for one more run while the holder's end waits for the key: that run
// starts.
func TestNextWhileHolderEnds(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	holder := submitOne(t, s, keyedJob(t, "k", joins))
	next := keyedJob(t, "k", runAgain)
	tx, err := s.mainPool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	waits, err := unique.Wait(t.Context(), tx, &next, holder.ID)
	if err != nil || waits.How != model.HowWaits {
		t.Fatalf("%+v, %v", waits, err)
	}
	ended := make(chan error, 1)
	go func() {
		_, _, err := s.Flush(context.Background(), reign, []model.Finish{finish(holder.Ready[0], model.EndSucceeded)})
		ended <- err
	}()
	await.Until(t, "the end to wait for the key", func() bool {
		return queryInt(t, s, `SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()`) == 1
	})
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := await.Receive(t, "it ends", ended); err != nil {
		t.Fatal(err)
	}
	if done := importAll(t, s); len(done) != 1 || done[0].ID != waits.Run || !done[0].Created {
		t.Errorf("after the end: %+v", done)
	}
}

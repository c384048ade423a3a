package sdk

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// chunkScene is an engine that writes in chunks of two, with a job kind that counts its successful starts.
type chunkScene struct {
	*place
	db      *pgx.Conn
	send    heddle.Kind[int, heddle.None]
	isDown  atomic.Bool
	started atomic.Int32
}

const chunkSceneJobs = 12

func openChunkScene(t *testing.T) *chunkScene {
	t.Parallel()
	var dsn string
	s := &chunkScene{send: heddle.NewKind[int, heddle.None]("send")}
	s.place = openWith(t, func(c *engine.Config) {
		dsn = c.Postgres
		thresholds.Override(dsn, func(set *thresholds.Set) {
			set.Writes = thresholds.TinyWrites
			set.ChunkWait = 100 * time.Millisecond
		})
	})
	s.db = must(pgx.Connect(s.ctx, dsn))
	t.Cleanup(func() { s.ok(s.db.Close(context.Background())) })
	s.exec(`SET search_path = heddle`)
	return s
}

func (s *chunkScene) exec(sql string) { must(s.db.Exec(s.ctx, sql)) }

// intercept makes each update of a table run a statement first, until restore is called.
func (s *chunkScene) intercept(event, statement string) (restore func()) {
	define := func(statement string) {
		s.exec(`CREATE OR REPLACE FUNCTION intercept() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ` + statement + ` RETURN NEW; END $$`)
	}
	define(statement)
	s.exec(`CREATE TRIGGER intercept BEFORE ` + event + ` FOR EACH ROW EXECUTE FUNCTION intercept()`)
	return func() { define("") }
}

// startWorker returns once the worker has run a job of another run, and so is polling.
func (s *chunkScene) startWorker(register ...func(*heddle.Worker)) {
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		s.send.Do(w, func(_ context.Context, i int) error {
			switch {
			case i < 0:
			case s.isDown.Load():
				return heddle.NoRetry(errors.New("outage"))
			default:
				s.started.Add(1)
			}
			return nil
		})
		for _, add := range register {
			add(w)
		}
	})
	s.ends(s.submit(s.send.Job(-1)), heddle.Succeeded)
}

func (s *chunkScene) newBatch(options heddle.BatchOptions) (*heddle.Workflow, *heddle.Batch) {
	wf := heddle.NewWorkflow("campaign")
	emails := wf.Batch("emails", options)
	for i := range chunkSceneJobs - 1 {
		emails.Add(s.send.Job(i))
	}
	emails.Add(s.send.Job(0, heddle.JobOptions{Name: "last"}))
	return wf, emails
}

func (s *chunkScene) wantStarted(want int32) {
	s.t.Helper()
	if got := s.started.Load(); got != want {
		s.t.Errorf("%d jobs have started, want %d", got, want)
	}
}

func TestCancellationsWaitForTheChunksOfARetry(t *testing.T) {
	s := openChunkScene(t)
	s.isDown.Store(true)
	s.startWorker()
	wf, _ := s.newBatch(heddle.BatchOptions{})
	wf.Sleep(time.Hour) // keeps the run unfinished, so that it can be paused
	run := s.submit(wf)
	must(run.Wait(s.ctx, "emails"))
	s.ok(run.Pause(s.ctx))
	s.isDown.Store(false)
	restore := s.intercept("UPDATE OF cursor ON cascades", "RAISE 'stalled by the test';")
	must(run.Retry(s.ctx, heddle.RetryOptions{}))

	impatient := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{s.addr}, RetryFor: -1}))
	defer impatient.Close()
	_, bulkErr := impatient.CancelJobs(s.ctx, heddle.JobFilter{Kind: "send"})
	for _, err := range []error{bulkErr, impatient.Run(run.ID()).Cancel(s.ctx, "emails/last")} {
		if !errors.Is(err, heddle.ErrUnavailable) {
			t.Errorf("while the chunks are stalled, a cancellation returns %v, want an error that clients retry", err)
		}
	}
	s.operated(impatient.CancelJobs(s.ctx, heddle.JobFilter{WorkflowID: s.submit(s.send.Job(-1)).ID()})) // another run need not wait

	restore()
	s.ok(run.Cancel(s.ctx, "emails/last"))
	if changed := s.operated(s.c.CancelJobs(s.ctx, heddle.JobFilter{WorkflowID: run.ID(), Kind: "send"})).Changed; changed != chunkSceneJobs-1 {
		t.Errorf("the filter has cancelled %d jobs, want %d", changed, chunkSceneJobs-1)
	}
	s.ok(run.Resume(s.ctx))
	must(run.Wait(s.ctx, "emails"))
	s.wantStarted(0)
}

func TestNoJobStartsBetweenThePagesOfABulkCancellation(t *testing.T) {
	s := openChunkScene(t)
	wf, _ := s.newBatch(heddle.BatchOptions{})
	run := s.submit(wf)
	s.until("all jobs to be ready", func() bool {
		return s.count(`SELECT count(*) FROM heddle_jobs WHERE state = 'available'`) == chunkSceneJobs
	})
	s.interruptOperation(func() (*heddle.Operation, error) {
		return s.c.CancelJobs(s.ctx, heddle.JobFilter{WorkflowID: run.ID()})
	}, func() { s.startWorker() })
	s.ends(run, heddle.Cancelled)
	s.wantStarted(0)
}

// interruptOperation runs an operation, and calls meanwhile just before its first change to a job commits.
func (s *chunkScene) interruptOperation(start func() (*heddle.Operation, error), meanwhile func()) {
	s.exec(`SELECT pg_advisory_lock(7)`)
	s.intercept("UPDATE ON operations", "IF NEW.changed > 0 THEN PERFORM pg_advisory_xact_lock(7); END IF;")
	op := must(start())
	s.until("the first page to begin", func() bool {
		return s.count(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'`) > 0
	})
	meanwhile()
	s.exec(`SELECT pg_advisory_unlock(7)`)
	s.operated(op, nil)
}

// A client can see an operation finish as soon as it commits, so the leader must have forgotten the run's result by then.
func TestABulkRetryClearsTheRememberedSuccessBeforeItCommits(t *testing.T) {
	s := openChunkScene(t)
	s.isDown.Store(true)
	s.startWorker()
	id := uuid.Must(uuid.NewV7())
	isRemembered := func() bool {
		// For such an old run, the leader responds at once.
		request := &heddlev1.WaitManyRequest{Runs: []*heddlev1.AwaitedRun{{WorkflowId: id[:], AgeUs: time.Hour.Microseconds()}}}
		return viewed(s.place, s.workflows().WaitMany, request).GetEnds()[0].GetSucceeded()
	}
	isRemembered() // the leader remembers results only once somebody has asked
	wf, _ := s.newBatch(heddle.BatchOptions{Tolerance: heddle.Count(chunkSceneJobs)})
	run := s.submit(wf)
	id = uuid.MustParse(run.ID())
	s.until("the leader to remember the success", isRemembered)
	s.interruptOperation(func() (*heddle.Operation, error) {
		return s.c.RetryJobs(s.ctx, heddle.JobFilter{WorkflowID: run.ID()})
	}, func() {
		if isRemembered() {
			t.Error("the leader still reports the success from memory")
		}
	})
}

func (s *chunkScene) count(query string) (n int) {
	s.ok(s.db.QueryRow(s.ctx, query).Scan(&n))
	return n
}

func TestAFailingBulkCancellationReleasesItsRun(t *testing.T) {
	s := openChunkScene(t)
	wf, _ := s.newBatch(heddle.BatchOptions{})
	run := s.submit(wf)
	s.intercept("UPDATE ON operations", "IF NEW.done > 2 THEN RAISE serialization_failure; END IF;")
	must(s.c.CancelJobs(s.ctx, heddle.JobFilter{WorkflowID: run.ID()}))
	s.until("the first page to commit", func() bool { return s.count(`SELECT sum(done) FROM operations`) > 0 })
	s.startWorker()
	s.ends(run, heddle.Cancelled)
	s.wantStarted(chunkSceneJobs - 2)
}

func TestAContinuationWaitsForTheLastPageOfABulkDismissal(t *testing.T) {
	s := openChunkScene(t)
	s.isDown.Store(true)
	report := heddle.NewKind[int, heddle.None]("report")
	s.startWorker(func(w *heddle.Worker) { report.Do(w, func(context.Context, int) error { return nil }) })
	wf, emails := s.newBatch(heddle.BatchOptions{Tolerance: heddle.Count(chunkSceneJobs - 2)})
	wf.Add(report.Job(0)).After(emails)
	run := s.submit(wf)
	s.ends(run, heddle.Failed)
	must(heddlev1connect.NewOperationServiceClient(http.DefaultClient, s.addr).Start(s.ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{
		Id: uuid.Must(uuid.NewV7()).String(), Action: heddlev1.Action_ACTION_DISMISS,
		Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{WorkflowId: new(run.ID())}},
	})))
	s.until("all failures to be dismissed", func() bool { return s.count(`SELECT count(*) FROM heddle_jobs WHERE state = 'failed'`) == 0 })
	s.ends(run, heddle.Succeeded)
	const dismissedLater = `SELECT count(*) FROM heddle_jobs WHERE kind = 'send' AND finished_at > (SELECT finished_at FROM heddle_jobs WHERE kind = 'report')`
	if n := s.count(dismissedLater); n > 0 {
		t.Errorf("%d failures were dismissed after the report had run", n)
	}
}

package sdk

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

// wantProblems searches with limits of 3, and requires a complete result with these titles. It returns the number of
// tolerated failures that the search has read.
func (s *readerScene) wantProblems(want ...string) (tolerated int64) {
	s.t.Helper()
	r := s.openReaderWith("problems", func(limits *thresholds.Set) {
		limits.MaxFailures, limits.FailurePage, limits.MaxUnsuccessfulRuns, limits.MaxTroubledFlows, limits.SmallRunNodes = 3, 3, 3, 3, 3
		limits.FailureSearchTime = limit
	})
	found := must(r.Problems(s.ctx, model.ProblemSearch{Serves: func(_, _ string) (bool, bool) { return true, true }}))
	var titles []string
	for _, p := range found.All {
		tolerated += p.GetFailures().GetTolerated()
		if !model.IsTolerated(p) {
			titles = append(titles, p.GetTitle())
		}
	}
	slices.Sort(titles)
	if !slices.Equal(titles, want) || found.IsIncomplete() {
		s.t.Errorf("the problems are %q, want %q; incomplete: %v", titles, want, found.IsIncomplete())
	}
	return tolerated
}

// exec runs a statement, and returns the number of its rows.
func (s *readerScene) exec(sql string, args ...any) int64 {
	conn := must(pgx.Connect(s.ctx, s.dsn))
	defer conn.Close(s.ctx)
	return must(conn.Exec(s.ctx, sql, args...)).RowsAffected()
}

// age moves all runs and failures into the past.
func (s *readerScene) age(by time.Duration) {
	s.exec(`UPDATE heddle.finished_jobs SET finished_at = finished_at - $1::interval`, by)
	s.exec(`UPDATE heddle.workflows SET created_at = created_at - $1::interval, finished_at = finished_at - $1::interval`, by)
}

func (s *readerScene) waitFor(run *heddle.Run) heddle.Work {
	wf := heddle.NewWorkflow(s.name)
	wf.Add(heddle.Ended(run.ID()))
	return wf
}

// flowWith returns a job whose flow has its own function.
func (s *readerScene) flowWith(name string, fn func(f *heddle.Flow) error) heddle.Job {
	kind := heddle.NewFlowKind[int, int](name)
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		kind.Handle(w, func(f *heddle.Flow, _ int) (int, error) { return 0, fn(f) })
	})
	return kind.Job(0)
}

// order returns a flow that fails after its first call. Its undo function calls the part with a number.
func (s *readerScene) order(name string, undoPart int) heddle.Job {
	return s.flowWith(name, func(f *heddle.Flow) error {
		if err := errorOf(s.part.Start(f, 1, heddle.JobOptions{Name: "charge"}).Get()); err != nil {
			return err
		}
		f.Undo(func() error { return errorOf(s.part.Start(f, undoPart, heddle.JobOptions{Name: "refund"}).Get()) })
		return errorOf(s.part.Start(f, 2, heddle.JobOptions{Name: "ship"}).Get())
	})
}

func TestCompensatedFlowsLeaveTheOverviewComplete(t *testing.T) {
	s := beginReaders(t)
	s.runToEnd(s.part.Job(2))
	order := s.order("order", 1)
	for range 8 {
		s.runToEnd(order)
	}
	for _, by := range []time.Duration{time.Hour, 72 * time.Hour} {
		s.age(by)
		s.wantProblems("bounded.part fails")
	}
}

func TestTheOverviewSkipsToleratedFlowsUnlessTheyOweCompensation(t *testing.T) {
	s := beginReaders(t)
	wf := heddle.NewWorkflow(s.name)
	orders := wf.Batch("orders", heddle.BatchOptions{Tolerance: heddle.Percent(100)})
	owing := orders.Add(s.order("owing", 2))
	bounce := s.flowWith("bounce", func(f *heddle.Flow) error { return errorOf(s.part.Start(f, 2).Get()) })
	for range 12 {
		orders.Add(bounce).After(owing.On(heddle.Finished))
	}
	run := s.runToEnd(wf)
	if read := s.wantProblems("bounded.part fails", `flow:owing has the compensation status "undo failed"`); read > 3 {
		t.Errorf("the search has read %d tolerated failures, want only the first page", read)
	}
	for _, card := range must(s.unbounded.Graph(s.ctx, uid.Workflow(uuid.MustParse(run.ID())), nil)).GetCards() {
		if current := card.GetCurrent(); card.GetNode() == 1 && current.GetTolerated() != 12 {
			t.Errorf("the batch has %v, want 12 tolerated flows", current)
		}
	}
}

func TestTheOverviewFindsAnOldHoldInAnUnfinishedFlow(t *testing.T) {
	s := beginReaders(t)
	run := s.submit(s.flowWith("payroll", func(f *heddle.Flow) error {
		return errorOf(f.Batch("steps", func(_ context.Context, g *heddle.Group) {
			g.Add(s.working("book")).After(g.Add(s.failing("pay")).HoldOnFailure())
		}).Get())
	}))
	s.until("the payment to fail", func() bool { return s.exec(`SELECT FROM heddle.batches WHERE failed > 0`) > 0 })
	s.age(72 * time.Hour)
	for range 4 {
		wf := heddle.NewWorkflow(s.name)
		s.tolerantBatch(&wf.Group, "emails")
		s.runToEnd(wf)
	}
	s.wantProblems("bounded.part fails, and blocks run " + run.ID())
}

func TestHealthyWaitsLeaveTheOverviewComplete(t *testing.T) {
	s := beginReaders(t)
	last := s.submit(s.part.Job(1, heddle.JobOptions{Delay: time.Hour}))
	for range 8 {
		last = s.submit(s.waitFor(last))
	}
	s.until("the waits to find their runs", func() bool { return s.exec(`SELECT FROM heddle.run_waits WHERE found`) == 8 })
	s.wantProblems()
}

func TestAWaitReportsNoToleratedFailureAsTheCause(t *testing.T) {
	s := beginReaders(t)
	wf := heddle.NewWorkflow(s.name)
	emails := wf.Batch("emails", heddle.BatchOptions{Tolerance: heddle.Count(1)})
	emails.Batch("recipient").Add(s.failing("email"))
	wf.Batch("last").Add(s.reportWith(func(context.Context) error { return heddle.NoRetry(errors.New("no paper")) })).After(emails)
	wait := s.runToEnd(s.waitFor(s.runToEnd(wf)))
	id := uid.Workflow(uuid.MustParse(wait.ID()))
	if got := must(s.unbounded.ErrorsOfRuns(s.ctx, []uid.Workflow{id}))[id]; !strings.Contains(got, "no paper") {
		t.Errorf("the error of the wait is %q", got)
	}
}

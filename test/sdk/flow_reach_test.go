package sdk

import (
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestOperationsReachNoMoreThanTheirLists(t *testing.T) {
	// cancelsMeanwhile lets something happen while a cancel waits for the lock of a flow, and returns how many it has changed.
	cancelsMeanwhile := func(s *scene, filter heddle.JobFilter, locked *heddle.Run, happen func()) int64 {
		tx := must(s.db.Begin(s.ctx))
		defer tx.Rollback(s.ctx)
		must(tx.Exec(s.ctx, `SELECT FROM jobs WHERE workflow_id = $1 FOR UPDATE`, locked.ID()))
		op := must(s.c.CancelJobs(s.ctx, filter))
		happen()
		s.ok(tx.Rollback(s.ctx))
		return must(op.Wait(s.ctx)).Changed
	}
	deleteFlows := func(s *scene, filter *heddlev1.JobFilter) {
		req := &heddlev1.OperationServiceStartRequest{
			Id: must(uuid.NewV7()).String(), Action: heddlev1.Action_ACTION_DELETE, Selection: &heddlev1.Selection{Filter: filter, WholeFlows: true},
		}
		must(api(s, heddlev1connect.NewOperationServiceClient).Start(s.ctx, connect.NewRequest(req)))
		s.until("the delete", func() bool {
			return s.count(`SELECT count(*) FROM operations WHERE id = $1 AND finished_at IS NOT NULL`, req.GetId()) == 1
		})
	}
	playScenes(t, map[string]func(*scene){
		"a search in an earlier run stays there": func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					return 0, s.flow.Again(1)
				}
				return 0, errorOf(s.job.Run(f, "later", tomorrow))
			})
			first := s.submit(s.keyed())
			s.until("the child", func() bool { return len(s.jobs(heddle.JobFilter{Kind: s.job.Name()})) == 1 })
			for _, filter := range []heddle.JobFilter{
				{WorkflowID: first.ID(), States: []heddle.State{heddle.StateScheduled}}, {WorkflowID: first.ID(), Kind: s.job.Name()},
			} {
				if changed := s.operated(s.c.CancelJobs(s.ctx, filter)).Changed; changed != 0 {
					s.t.Errorf("%+v has cancelled %d jobs", filter, changed)
				}
			}
			s.operated(s.c.CancelJobs(s.ctx, heddle.JobFilter{WorkflowID: first.ID()}))
			s.ends(first, heddle.Cancelled)
		},
		"a flow that comes to the call through Again is left alone": func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					misspelt.Receive(f)
					return 0, s.flow.Again(1)
				}
				item.Receive(f)
				return 0, nil
			})
			there, coming := s.submit(s.flow.Job(1)), s.submit(s.flow.Job(0))
			s.listens(there)
			s.listens(coming)
			changed := cancelsMeanwhile(s, heddle.JobFilter{Kind: "flow:" + s.name, At: "item"}, there, func() {
				s.ok(misspelt.Post(s.ctx, coming, ""))
				s.until("the next run", func() bool { return must(coming.Live(s.ctx)).ID() != coming.ID() })
				s.listens(must(coming.Live(s.ctx)))
			})
			if changed != 1 {
				s.t.Errorf("%d flows were cancelled", changed)
			}
		},
		"an open flow that forgets a payment is marked": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error {
				s.ok(s.do(f, "pay"))
				f.Undo(func() error { return s.do(f, "refund") })
				s.ok(s.do(f, "label"))
				item.Receive(f)
				return nil
			})
			for _, c := range []struct {
				call  string
				marks int
			}{{"label", 0}, {"pay", 1}} {
				s.listens(run)
				s.operated(s.c.RetryFlowsFrom(s.ctx, heddle.JobFilter{WorkflowID: run.ID()}, c.call))
				if marks := len(s.jobs(heddle.JobFilter{WorkflowID: run.ID(), MarkOpen: true})); marks != c.marks {
					s.t.Errorf("%d open marks after a retry from %s", marks, c.call)
				}
			}
			s.ok(item.Post(s.ctx, run, ""))
			s.endsWith(run, heddle.Succeeded, "pay label label pay label")
			if n := s.count(`SELECT count(*) FROM audit WHERE workflow_id = $1 AND note = 'from the call "pay"'`, run.ID()); n != 1 {
				s.t.Errorf("%d records name the call", n)
			}
		},
		"the record of a post does not keep its value": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error { s.take(f); return nil })
			s.listens(run)
			s.operated(item.PostToAll(s.ctx, s.c, heddle.JobFilter{WorkflowID: run.ID()}, "secret"))
			s.endsWith(run, heddle.Succeeded, "secret")
			s.until("the value to be erased", func() bool {
				return s.count(`SELECT count(*) FROM operations WHERE position('secret' IN request) > 0`) == 0
			})
		},
		"a delete that only tidies up erases no search words": func(s *scene) {
			s.serve(func(*heddle.Flow, int) (int, error) { return 0, nil })
			s.ends(s.submit(s.flow.Job(0, heddle.JobOptions{Tenant: s.name})), heddle.Succeeded)
			s.operated(s.c.CancelJobs(s.ctx, heddle.JobFilter{Tenant: s.name}))
			s.operated(s.c.CancelJobs(s.ctx, heddle.JobFilter{Key: s.name}))
			records := func() int {
				return s.count(`SELECT count(*) FROM operations WHERE position(convert_to($1, 'UTF8') IN request) > 0`, s.name)
			}
			deleteFlows(s, &heddlev1.JobFilter{Tenant: &s.name, Queue: new("other")})
			if n := records(); n != 3 {
				s.t.Errorf("%d records have the word", n)
			}
			deleteFlows(s, &heddlev1.JobFilter{Tenant: &s.name})
			if n := records(); n != 1 {
				s.t.Errorf("%d records have the word, but only the one with the key should", n)
			}
		},
	})
}

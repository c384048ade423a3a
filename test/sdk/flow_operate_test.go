package sdk

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
)

// operate does something to all jobs of a kind, as the page does, and returns how many it has changed.
func (p *place) operate(action heddlev1.Action, kind string) int64 {
	p.t.Helper()
	c := heddlev1connect.NewOperationServiceClient(http.DefaultClient, p.addr)
	op := viewed(p, c.Start, &heddlev1.OperationServiceStartRequest{
		Id: must(uuid.NewV7()).String(), Action: action, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{Kind: &kind}},
	}).GetOperation()
	p.until("the operation to end", func() bool {
		op = viewed(p, c.Get, &heddlev1.OperationServiceGetRequest{Id: op.GetId()}).GetOperation()
		return op.GetFinishedAt() != nil
	})
	return op.GetChanged()
}

func TestOperatorsAndOptionsMeetFlows(t *testing.T) {
	payAndShip := func(s *scene) *heddle.Run {
		s.breaks("ship")
		run := s.start(func(f *heddle.Flow) error { return errors.Join(s.step(f, "pay"), s.do(f, "ship")) })
		s.endsWith(run, heddle.Failed, "pay")
		s.release.Add(1)
		return run
	}
	playScenes(t, map[string]func(*scene){
		"a retry of many flows runs their failed calls again, and no others": func(s *scene) {
			run := payAndShip(s)
			shownAs(s.t, "retried", s.operate(heddlev1.Action_ACTION_RETRY, "flow:"+s.name), "1")
			s.endsWith(run, heddle.Succeeded, "pay ship")
		},
		"a retry of many children continues their flows": func(s *scene) {
			run := payAndShip(s)
			shownAs(s.t, "retried", s.operate(heddlev1.Action_ACTION_RETRY, s.job.Name()), "1")
			s.endsWith(run, heddle.Succeeded, "pay ship")
		},
		"a dismissal of many flows runs nothing": func(s *scene) {
			run := payAndShip(s)
			shownAs(s.t, "dismissed", s.operate(heddlev1.Action_ACTION_DISMISS, "flow:"+s.name), "1")
			s.endsWith(run, heddle.Succeeded, "pay")
		},
		"a cancel of many flows lifts their pauses": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error {
				f.Undo(func() error { return s.do(f, "refund") })
				item.Receive(f)
				return nil
			})
			s.listens(run)
			s.ok(run.Pause(s.ctx))
			shownAs(s.t, "cancelled", s.operate(heddlev1.Action_ACTION_CANCEL, "flow:"+s.name), "1")
			s.endsWith(run, heddle.Cancelled, "refund")
		},
		"after a retry, the delays begin anew": func(s *scene) {
			run := s.start(func(*heddle.Flow) error { panic("broken") },
				heddle.JobOptions{Retry: &heddle.Retry{Delays: []time.Duration{time.Millisecond, time.Hour}}})
			for _, attempts := range []int{2, 4} {
				s.until("the long delay", func() bool {
					return s.count(`SELECT count(*) FROM jobs WHERE workflow_id = $1 AND run_at > now() + interval '1 minute'`, run.ID()) == 1
				})
				shownAs(s.t, "rounds", s.rounds.Load(), strconv.Itoa(attempts))
				s.ok(run.ForceCancel(s.ctx))
				s.ends(run, heddle.Cancelled)
				if attempts == 2 {
					s.retry(run, heddle.RetryOptions{})
				}
			}
		},
		"a silent step is stopped and tried again": func(s *scene) {
			var tries atomic.Int32
			s.endsWith(s.start(func(f *heddle.Flow) error {
				return try(f, "export", func(ctx context.Context) error {
					if tries.Add(1) == 1 {
						<-ctx.Done()
						s.note("stopped")
						return ctx.Err()
					}
					s.note("done")
					return nil
				})
			}, heddle.JobOptions{HeartbeatTimeout: time.Second}), heddle.Succeeded, "stopped done")
		},
		"a step cannot finish its flow in a transaction": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error {
				return try(f, "book", func(ctx context.Context) error {
					tx := must(s.db.Begin(ctx))
					return errors.Join(sdkpgx.Done(ctx, tx, 1), tx.Commit(ctx))
				})
			})
			s.failsWith(run, "it would apply to the whole flow")
			shownAs(s.t, "finished jobs", s.count(`SELECT count(*) FROM done_jobs WHERE workflow_id = $1`, run.ID()), "0")
		},
		"a flow that is submitted as a job is told so": func(s *scene) {
			s.serve(func(*heddle.Flow, int) (int, error) { return 0, nil })
			run := s.submit(heddle.NewKind[int, int](s.name).Job(0))
			s.until("the hint", func() bool {
				return slices.ContainsFunc(must(run.Explain(s.ctx, "")), func(r heddle.Reason) bool { return strings.Contains(r.Text, `submit it as "flow"`) })
			})
		},
	})
}

// The page counts a waiting flow as blocked, whether or not it has a graph.
func TestTheTotalsCountWaitingFlows(t *testing.T) {
	playScenes(t, map[string]func(*scene){"alone and with a child": func(s *scene) {
		s.serve(func(f *heddle.Flow, n int) (int, error) {
			if n > 0 {
				must(0, s.do(f, "child"))
			}
			item.Receive(f)
			return 0, nil
		})
		for _, n := range []int{0, 0, 1} {
			s.listens(s.submit(s.flow.Job(n)))
		}
		c := enginetest.Dial(s.t, strings.TrimPrefix(s.addr, "http://"))
		shownAs(s.t, "blocked", viewed(s.place, c.Live.Look, &heddlev1.LiveServiceLookRequest{}).GetSight().GetTotals().GetBlocked().GetN(), "3")
	}})
}

// A flow whose run would grow beyond the limit says so, and can be cancelled.
func TestAFlowMeetsTheLimitOfNodes(t *testing.T) {
	t.Parallel()
	p := openWith(t, func(c *engine.Config) { c.MaxNodes = 5 })
	s := &scene{place: p, diary: &diary{}, flow: heddle.NewFlowKind[int, int]("large", quickly), job: heddle.NewKind[string, string]("part")}
	run := s.start(func(f *heddle.Flow) error {
		f.Undo(func() error { return s.step(f, "undone") })
		for range 60 {
			if _, err := s.job.Run(f, "part"); err != nil {
				return err
			}
		}
		return nil
	})
	p.until("an attempt that names the limit", func() bool { return len(s.logged.with("more than 50 nodes")) > 0 })
	p.ok(run.Cancel(p.ctx))
	s.endsWith(run, heddle.Cancelled, strings.Repeat("part ", 49)+"undone")
}

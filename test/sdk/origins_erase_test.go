package sdk

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// These are the customers of the fair. The first two are erased.
const (
	customerByTag    = "customer-erased-by-tag"
	customerByTenant = "customer-erased-by-tenant"
	customerWhoStays = "customer-who-stays"
)

// startCustomers submits orders of every origin, whose effects are due tomorrow.
func (f *fair) startCustomers() {
	const queue = "orders"
	f.work(heddle.WorkerConfig{Queues: []string{queue}, Logger: f.log.logger()}, func(w *heddle.Worker) { f.effects.register(w, f.c) })
	f.work(heddle.WorkerConfig{Logger: f.log.logger()}, func(w *heddle.Worker) { f.effects.register(w, f.c) })
	for _, customer := range []string{customerByTag, customerByTenant, customerWhoStays} {
		submitOrders(f.place, customerOrder{Customer: customer, Queue: queue, Tomorrow: true})
	}
}

// eraseCustomers erases two customers as SECURITY.md says, and searches all that the engines have written for them.
func (f *fair) eraseCustomers() {
	eraser := &eraser{place: f.place, operations: heddlev1connect.NewOperationServiceClient(http.DefaultClient, "http://"+f.configs[0].Listen)}
	followers := 0
	for _, way := range origins {
		followers += way.followers
	}
	staying := &heddlev1.JobFilter{Tag: proto.String(customerWhoStays)}
	byTag := &heddlev1.JobFilter{Tag: proto.String(customerByTag)}
	byTenant := &heddlev1.JobFilter{Tenant: proto.String(customerByTenant)}
	for _, filter := range []*heddlev1.JobFilter{staying, byTag, byTenant} {
		await.Until(f.t, "a delete names each run that has followed from the work of "+filter.String(), func() bool {
			return len(eraser.count(heddlev1.Action_ACTION_DELETE, filter).GetStartedRuns().GetRuns()) == followers
		})
	}
	eraser.erase(byTag)
	eraser.erase(byTenant)

	written := f.everythingWritten()
	for _, customer := range []string{customerByTag, customerByTenant} {
		if holders := holdersOf(customer, written); len(holders) > 0 {
			f.t.Errorf("%s is still in %v", customer, holders)
		}
	}
	if len(holdersOf(customerWhoStays, written)) == 0 {
		f.t.Error("the search does not find the customer who stays")
	}
	// Encrypted arguments do not show whose a run is, so the runs are counted too.
	var openOrders int
	f.must(connectTo(f.t, f.configs[0].Postgres).QueryRow(f.ctx,
		`SELECT count(DISTINCT j.workflow_id) FROM heddle.jobs j JOIN heddle.routes r ON r.id = j.route WHERE r.kind LIKE '%order.%'`).Scan(&openOrders))
	if want := len(slices.DeleteFunc(slices.Clone(origins), func(o origin) bool { return o.submit == nil })); openOrders != want {
		f.t.Errorf("%d orders are open, but the customer who stays has %d", openOrders, want)
	}
	if left := eraser.count(heddlev1.Action_ACTION_DELETE, staying).GetStartedRuns().GetRuns(); len(left) != followers {
		f.t.Errorf("the customer who stays has %d started runs left, and not %d", len(left), followers)
	}
	if effects := f.effects.with(""); len(effects) > 0 {
		f.t.Errorf("effects that are due tomorrow have happened: %v", effects)
	}
}

// eraser makes the calls of the commands cancel and delete.
type eraser struct {
	*place
	operations heddlev1connect.OperationServiceClient
}

func selectionOf(action heddlev1.Action, filter *heddlev1.JobFilter) *heddlev1.Selection {
	return &heddlev1.Selection{Filter: filter, WholeFlows: action == heddlev1.Action_ACTION_DELETE}
}

func (e *eraser) count(action heddlev1.Action, filter *heddlev1.JobFilter) *heddlev1.OperationServiceCountResponse {
	return must(e.operations.Count(e.ctx, connect.NewRequest(&heddlev1.OperationServiceCountRequest{Action: action, Selection: selectionOf(action, filter)}))).Msg
}

// operate carries out an action, and returns the runs that its count has named.
func (e *eraser) operate(action heddlev1.Action, filter *heddlev1.JobFilter) []*heddlev1.StartedRun {
	started := e.count(action, filter).GetStartedRuns().GetRuns()
	id := enginetest.NewID()
	must(e.operations.Start(e.ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{Id: id, Action: action, Selection: selectionOf(action, filter)})))
	await.Until(e.t, "the operation ends", func() bool {
		return must(e.operations.Get(e.ctx, connect.NewRequest(&heddlev1.OperationServiceGetRequest{Id: id}))).Msg.GetOperation().GetFinishedAt() != nil
	})
	return started
}

func (e *eraser) erase(filter *heddlev1.JobFilter) {
	await.Until(e.t, "nothing is left to cancel", func() bool {
		started := e.operate(heddlev1.Action_ACTION_CANCEL, filter)
		for _, run := range started {
			e.operate(heddlev1.Action_ACTION_CANCEL, &heddlev1.JobFilter{WorkflowId: proto.String(run.GetId())})
		}
		return len(started) == 0 && len(e.count(heddlev1.Action_ACTION_DELETE, filter).GetNotes()) == 0
	})
	for _, run := range e.operate(heddlev1.Action_ACTION_DELETE, filter) {
		e.operate(heddlev1.Action_ACTION_DELETE, &heddlev1.JobFilter{WorkflowId: proto.String(run.GetId())})
	}
}

// The runs of another team are not named, even if the caller's own run has started them. Nor does a tag reach its workflows.
func TestStartedRunsKeepToTheScope(t *testing.T) {
	t.Parallel()
	as, secrets := openForTokens(t, access.Token{Name: "ops", Role: access.Operator},
		access.Token{Name: "team", Role: access.Operator, Scope: must(access.NewScope([]string{"team"}, ""))})
	ops := as["ops"]
	ops.work(heddle.WorkerConfig{Queues: []string{"team"}, Logger: ops.log.logger()}, func(w *heddle.Worker) {
		orderFlow.Do(w, func(f *heddle.Flow, o customerOrder) error {
			for _, queue := range []string{"team", "other"} {
				if _, err := orderEffect.Detach(f, o, heddle.JobOptions{Queue: queue}); err != nil {
					return err
				}
			}
			return nil
		})
	})
	run := ops.submit(orderFlow.Job(customerOrder{}, heddle.JobOptions{Queue: "team"}))
	ops.ends(run, heddle.Succeeded)
	for name, want := range map[string]int{"ops": 2, "team": 1} {
		req := connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{
			{Command: &heddlev1.PlannedCommand_Delete{Delete: &heddlev1.DeleteRequest{WorkflowId: run.ID()}}},
		}})
		req.Header().Set("Authorization", "Bearer "+secrets[name])
		plan := must(heddlev1connect.NewOperationServiceClient(http.DefaultClient, ops.addr).Plan(ops.ctx, req)).Msg.GetPlans()[0]
		if got := plan.GetStartedRuns().GetRuns(); len(got) != want {
			t.Errorf("%s is told of %v, want %d runs", name, got, want)
		}
	}

	taggedIn := func(queue string) *heddle.Run {
		wf := heddle.NewWorkflow("welcome", heddle.WorkflowOptions{Tags: []string{"ada"}})
		wf.Add(orderEffect.Job(customerOrder{}, heddle.JobOptions{Queue: queue, Delay: time.Hour}))
		return ops.submit(wf)
	}
	own := taggedIn("team")
	foreign := taggedIn("other")
	asTeam := connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			req.Header().Set("Authorization", "Bearer "+secrets["team"])
			return next(ctx, req)
		}
	})
	team := &eraser{place: ops, operations: heddlev1connect.NewOperationServiceClient(http.DefaultClient, ops.addr, connect.WithInterceptors(asTeam))}
	byTag := &heddlev1.JobFilter{Tag: proto.String("ada")}
	if counted := team.count(heddlev1.Action_ACTION_CANCEL, byTag).GetTaggedWorkflows(); counted != 1 {
		t.Errorf("the team is told of %d tagged workflows, but has 1", counted)
	}
	team.erase(byTag)
	if _, err := own.Get(ops.ctx); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("the team's own workflow is not gone: %v", err)
	}
	if status := must(foreign.Get(ops.ctx)); status.Outcome() != 0 {
		t.Errorf("the workflow of the other team has ended: %v", status.Outcome())
	}
}

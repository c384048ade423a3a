//go:build temporal

package main

import (
	"context"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	sdkworker "go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

const (
	temporalQueue = "bench"
	// maxPendingActivities is what Temporal's documents advise for one workflow. More make each of them slower.
	maxPendingActivities = 500
)

// temporalCaller is Temporal with its worker in this process. The worker shares the
// caller's client, as eager starts require.
type temporalCaller struct {
	server temporalServer
	client client.Client
	worker sdkworker.Worker
}

func newTemporal(setup temporalSetup) longCaller {
	return &temporalCaller{server: temporalServer{temporalSetup: setup}}
}

func (t *temporalCaller) open(ctx context.Context, _ string, _ options) error {
	if err := t.server.start(); err != nil {
		return err
	}
	clientOptions := client.Options{HostPort: t.server.addr, Logger: log.NewStructuredLogger(quiet)}
	// A machine that stalls must not look like a deadlock, which would cost a replay.
	workerOptions := sdkworker.Options{DeadlockDetectionTimeout: time.Minute}
	if t.server.tuned {
		// On loopback, compression only costs time.
		clientOptions.ConnectionOptions.GrpcCompression = &client.GrpcCompressionNone{}
		pollers := sdkworker.NewPollerBehaviorAutoscaling(sdkworker.PollerBehaviorAutoscalingOptions{MinimumNumberOfPollers: 2})
		workerOptions.WorkflowTaskPollerBehavior = pollers
		workerOptions.ActivityTaskPollerBehavior = pollers
		workerOptions.MaxEagerActivityReservationsPerWorkflowTask = new(maxPendingActivities)
	}
	err := t.server.await(ctx, func() (err error) {
		t.client, err = client.DialContext(ctx, clientOptions)
		return err
	})
	if err != nil {
		return err
	}
	t.worker = sdkworker.New(t.client, temporalQueue, workerOptions)
	t.worker.RegisterActivity(temporalAdd)
	t.worker.RegisterWorkflow(temporalRow)
	t.worker.RegisterWorkflow(temporalWide)
	t.worker.RegisterWorkflow(temporalAgent)
	t.worker.RegisterWorkflow(temporalCount)
	return t.worker.Start()
}

func (t *temporalCaller) close() {
	if t.worker != nil {
		t.worker.Stop()
	}
	if t.client != nil {
		t.client.Close()
	}
	t.server.stop()
}

func (t *temporalCaller) enginePids() []int { return []int{t.server.cmd.Process.Pid} }

func temporalAdd(_ context.Context, n int) (int, error) { return n + 1, nil }

func temporalAskModel(_ context.Context, toolResult int) (string, error) {
	return askModel(toolResult), nil
}

func withActivityTimeouts(ctx workflow.Context) workflow.Context {
	const timeout = 5 * time.Minute
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: timeout})
	return workflow.WithLocalActivityOptions(ctx, workflow.LocalActivityOptions{StartToCloseTimeout: timeout})
}

func temporalRow(ctx workflow.Context, children int) (n int, err error) {
	ctx = withActivityTimeouts(ctx)
	for i := 0; i < children && err == nil; i++ {
		err = workflow.ExecuteActivity(ctx, temporalAdd, n).Get(ctx, &n)
	}
	return n, err
}

func temporalWide(ctx workflow.Context, children int) (int, error) {
	ctx = withActivityTimeouts(ctx)
	sum := 0
	for first := 0; first < children; first += maxPendingActivities {
		futures := make([]workflow.Future, min(maxPendingActivities, children-first))
		for i := range futures {
			futures[i] = workflow.ExecuteActivity(ctx, temporalAdd, first+i)
		}
		for _, future := range futures {
			var n int
			if err := future.Get(ctx, &n); err != nil {
				return 0, err
			}
			sum += n
		}
	}
	return sum, nil
}

// temporalAgent asks the model in a local activity. The commit that schedules the tool also
// stores the state, so that is as safe as a step.
func temporalAgent(ctx workflow.Context, turns int) (int, error) {
	ctx = withActivityTimeouts(ctx)
	toolResult := 0
	for range turns {
		var state string
		if err := workflow.ExecuteLocalActivity(ctx, temporalAskModel, toolResult).Get(ctx, &state); err != nil {
			return 0, err
		}
		if err := workflow.ExecuteActivity(ctx, temporalAdd, checksum(state)).Get(ctx, &toolResult); err != nil {
			return 0, err
		}
	}
	return toolResult, nil
}

// temporalCount takes its messages as updates. The handler does not wait, so one workflow
// task both accepts and completes an update.
func temporalCount(ctx workflow.Context, messages int) (int, error) {
	var total, received int
	err := workflow.SetUpdateHandler(ctx, "add", func(_ workflow.Context, amount int) (int, error) {
		total += amount
		received++
		return total, nil
	})
	if err != nil {
		return 0, err
	}
	err = workflow.Await(ctx, func() bool { return received >= messages && workflow.AllHandlersFinished(ctx) })
	return total, err
}

func (t *temporalCaller) row(ctx context.Context, children int) (int, error) {
	return t.call(ctx, temporalRow, children)
}

func (t *temporalCaller) wide(ctx context.Context, children int) (int, error) {
	return t.call(ctx, temporalWide, children)
}

func (t *temporalCaller) agent(ctx context.Context, turns int) (int, error) {
	return t.call(ctx, temporalAgent, turns)
}

// startCounter needs only the messages of the plan, because Temporal runs no workload with earlier calls.
func (t *temporalCaller) startCounter(ctx context.Context, plan counterPlan) (counter, error) {
	return t.start(ctx, temporalCount, plan.Messages)
}

func (t *temporalCaller) call(ctx context.Context, function any, count int) (int, error) {
	run, err := t.start(ctx, function, count)
	if err != nil {
		return 0, err
	}
	return run.result(ctx)
}

func (t *temporalCaller) start(ctx context.Context, function any, count int) (temporalRun, error) {
	startOptions := client.StartWorkflowOptions{TaskQueue: temporalQueue, EnableEagerStart: t.server.tuned}
	run, err := t.client.ExecuteWorkflow(ctx, startOptions, function, count)
	return temporalRun{t.client, run}, err
}

type temporalRun struct {
	client client.Client
	run    client.WorkflowRun
}

func (r temporalRun) add(ctx context.Context, amount int) (total int, err error) {
	update, err := r.client.UpdateWorkflow(ctx, client.UpdateWorkflowOptions{
		WorkflowID:   r.run.GetID(),
		RunID:        r.run.GetRunID(), // saves the server a lookup
		UpdateName:   "add",
		Args:         []any{amount},
		WaitForStage: client.WorkflowUpdateStageCompleted,
	})
	if err != nil {
		return 0, err
	}
	err = update.Get(ctx, &total)
	return total, err
}

func (r temporalRun) result(ctx context.Context) (n int, err error) {
	err = r.run.Get(ctx, &n)
	return n, err
}

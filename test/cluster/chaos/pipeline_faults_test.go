package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// A pipeline whose jobs have one attempt gives the right total, and repeats no effect, whichever call a fault interrupts.
func TestPipelineSurvivesOutages(t *testing.T) {
	for _, mode := range []string{"raft", "discovery"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, func(s *Setup) {
				s.Discover, s.Direct = mode == "discovery", true
				s.Workers, s.Slots = 1, 4
			})
			if err := w.Settle(t.Context(), await.Patience); err != nil {
				t.Fatal(err)
			}
			// The backlog cannot finish until a killed worker's session expires, so the other faults use that time.
			auditBacklog := func(*testing.T) {}
			t.Run("postgres outage", func(t *testing.T) { auditBacklog = w.testPostgresOutage(t) })
			t.Run("rolling restart", w.testRollingRestart)
			t.Run("leader kill", w.testLeaderKill)
			w.judge(t, await.Patience)
			auditBacklog(t)
		})
	}
}

func (w *World) testRollingRestart(t *testing.T) {
	held := w.holdPipelines(t)
	leader := held.awaitLeader(t)
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	if err := w.restartWith(ctx, leader, func() { held.release(t, heldCalls...) }); err != nil {
		t.Fatal(err)
	}
	for _, n := range w.Cluster.Nodes {
		if n == leader {
			continue
		}
		if err := w.restart(ctx, n); err != nil {
			t.Fatal(err)
		}
	}
	held.audit(t)
}

func (w *World) testLeaderKill(t *testing.T) {
	held := w.holdPipelines(t)
	leader := held.awaitLeader(t)
	w.killNode(leader)
	held.release(t, heldCalls...)
	held.audit(t)
	if err := w.revive(leader); err != nil {
		t.Fatal(err)
	}
}

// testPostgresOutage also restarts another worker during the outage, while that worker has a backlog. Call the returned
// function once all jobs have finished.
func (w *World) testPostgresOutage(t *testing.T) (auditBacklog func(*testing.T)) {
	held := w.holdPipelines(t)
	backlog := w.submitBacklog(t, held.worker.submitter)

	w.Fault(oracle.FaultKill, rig.PostgresName)
	w.Postgres.Kill()
	held.release(t, allResultsCall) // an engine may keep the other calls waiting until Postgres is back
	w.awaitSuspendedDispatch(t)
	suspendedAt := oracle.Now()

	// Both the old worker and its replacement have free slots for half of the outage.
	offerSlots := func() {
		if err := w.workers[0].Tell("release"); err != nil {
			t.Fatal(err)
		}
		if err := w.linger(t.Context(), rounds.Of(2*time.Second, 3*time.Minute)/2); err != nil {
			t.Fatal(err)
		}
	}
	offerSlots()
	w.killWorker(w.workers[0])
	if _, err := w.Hire(); err != nil {
		t.Fatal(err)
	}
	offerSlots()

	restoredAt := oracle.Now()
	if err := w.Postgres.Launch(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.Healed(oracle.FaultKill, rig.PostgresName)
	held.audit(t)
	return func(t *testing.T) { w.auditBacklog(t, backlog, suspendedAt, restoredAt) }
}

// heldCalls lists a pipeline's calls from last to first, so that no closed gate keeps a pipeline from reaching the next one.
var heldCalls = []string{allResultsCall, stepCall, resultCall, addNowCall}

// heldPipelines has a pipeline waiting in each of heldCalls.
type heldPipelines struct {
	worker *pipelineWorker
	gates  *callGates
	runs   []pipelineRun
}

func (w *World) holdPipelines(t *testing.T) *heldPipelines {
	t.Helper()
	gates := newCallGates()
	h := &heldPipelines{worker: w.startPipelineWorker(t, gates), gates: gates}
	t.Cleanup(gates.open)
	for _, call := range heldCalls {
		size := rounds.Of(smallPipeline, largePipeline)
		if call == allResultsCall {
			size = largePipeline
		}
		gates.hold(call)
		run, err := h.worker.submit(t.Context(), size)
		if err != nil {
			t.Fatal(err)
		}
		h.runs = append(h.runs, run)
		await.Until(t, "a handler calls "+call, func() bool { return gates.state(call).engineURL != "" })
	}
	return h
}

// awaitLeader returns the engine that serves the held stream. If that engine is not the leader, it takes over first.
func (h *heldPipelines) awaitLeader(t *testing.T) *rig.Node {
	t.Helper()
	cluster := h.worker.world.Cluster
	serving := cluster.Nodes[slices.Index(cluster.URLs(), h.gates.state(allResultsCall).engineURL)]
	await.NoError(t, serving.ID+" is the leader", func() error {
		leader := cluster.Leader(t.Context())
		if leader == serving {
			return nil
		}
		status, err := cluster.Status(t.Context(), serving) // in discovery mode, an engine chooses its own ID
		if err == nil && leader != nil {
			err = cluster.TransferTo(t.Context(), leader, status.GetNode())
		}
		return cmp.Or(err, await.ErrNotYet)
	})
	return serving
}

// release opens all gates, and waits until the first tries of the given calls have finished. It checks that the fault has
// broken the stream, and the other calls to the same engine.
func (h *heldPipelines) release(t *testing.T, calls ...string) {
	t.Helper()
	h.gates.open()
	for _, call := range calls {
		await.Until(t, call+" finishes", func() bool { return h.gates.state(call).finished })
		gate := h.gates.state(call)
		t.Logf("%s: %v", call, gate.err)
		if gate.err == nil && gate.engineURL == h.gates.state(allResultsCall).engineURL {
			t.Errorf("the fault did not interrupt %s", call)
		}
	}
}

func (h *heldPipelines) audit(t *testing.T) {
	t.Helper()
	for _, run := range h.runs {
		h.worker.audit(t, run)
	}
}

const backlogJobs = 40

// submitBacklog fills the slots of the world's worker with jobs that wait for "release", and queues many more. Unlike the
// jobs of a pipeline, they are retried if their worker is lost.
func (w *World) submitBacklog(t *testing.T, client *heddle.Client) *heddle.Run {
	t.Helper()
	task := rig.TaskKind(&heddle.Retry{Attempts: 2, Backoff: heddle.Fixed, Initial: time.Millisecond})
	wf := heddle.NewWorkflow("backlog")
	for range backlogJobs {
		wf.Add(task.Job(rig.Task{Hold: 1}))
	}
	run, err := client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	// With this event, the oracle checks that the backlog succeeds.
	w.Boss.Write(oracle.Event{What: oracle.Submitted, Workflow: run.ID(), Jobs: backlogJobs, Want: heddle.Succeeded})
	await.Until(t, "the backlog fills all slots", func() bool { return len(w.readStartTimes(t, run)) >= w.Slots })
	return run
}

// awaitSuspendedDispatch waits until the leader has noticed a Postgres outage.
func (w *World) awaitSuspendedDispatch(t *testing.T) {
	t.Helper()
	if w.Discover {
		return // leases are stored in Postgres, so dispatch stops immediately
	}
	err := await.PollFor(rounds.Most(15*time.Second, time.Minute), func() error {
		var troubles []string
		for _, n := range w.Cluster.Nodes {
			trouble := w.Cluster.Trouble(t.Context(), n)
			if strings.HasPrefix(trouble, "dispatch is suspended") {
				return nil
			}
			troubles = append(troubles, trouble)
		}
		return fmt.Errorf("no engine has suspended dispatch: %q", troubles)
	})
	if err != nil {
		t.Error(err)
	}
}

// auditBacklog checks that no job started while dispatch was suspended, and that only earlier jobs ran twice.
func (w *World) auditBacklog(t *testing.T, run *heddle.Run, suspendedAt, restoredAt int64) {
	t.Helper()
	var startedInOutage, repeated int
	startTimes := w.readStartTimes(t, run)
	for _, starts := range startTimes {
		if slices.ContainsFunc(starts, func(at int64) bool { return suspendedAt < at && at < restoredAt }) {
			startedInOutage++
		}
		if len(starts) > 1 && starts[0] > suspendedAt {
			repeated++
		}
	}
	if len(startTimes) != backlogJobs {
		t.Errorf("%d jobs of the backlog have started, want %d", len(startTimes), backlogJobs)
	}
	if startedInOutage > 0 {
		t.Errorf("%d jobs started while dispatch was suspended", startedInOutage)
	}
	if repeated > 0 {
		t.Errorf("%d jobs ran twice although they had not started before dispatch was suspended", repeated)
	}
}

// readStartTimes returns the start times of a run's jobs from the workers' journals, by node.
func (w *World) readStartTimes(t *testing.T, run *heddle.Run) map[int32][]int64 {
	t.Helper()
	events, err := oracle.NewTail(w.Logs()).Read()
	if err != nil {
		t.Fatal(err)
	}
	starts := make(map[int32][]int64)
	for _, e := range events {
		if e.What == oracle.Start && e.Workflow == run.ID() {
			starts[e.Node] = append(starts[e.Node], e.Mono)
		}
	}
	return starts
}

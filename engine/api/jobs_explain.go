package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/placeholder"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxCallsExplained bounds the calls in the explanation of a flow, those of nested flows included.
const maxCallsExplained = 5

// maxJobsAhead is how many jobs are counted that come before one.
const maxJobsAhead = 1000

// maxHoldersExamined is how many of the jobs that fill a resource are looked at.
const maxHoldersExamined = 1000

// Explain says why a job is not running: what the database knows, and for a
// job that is due what the dispatcher knows.
func (s *jobService) Explain(ctx context.Context, req *connect.Request[heddlev1.JobServiceExplainRequest]) (*connect.Response[heddlev1.JobServiceExplainResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	res, err := s.explain(ctx, id, new(maxCallsExplained))
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// explain explains a job and, if that is a flow, as many of the calls that it waits for as the budget allows.
func (s *jobService) explain(ctx context.Context, id uid.Job, budget *int) (*heddlev1.JobServiceExplainResponse, error) {
	res, err := s.reader.Explain(ctx, id)
	if err != nil {
		return nil, err
	}
	if !mayBeLeased(res.GetState()) {
		return res, s.explainCalls(ctx, id, res, budget)
	}
	if _, worker, leased := s.scheduler.LeaseOf(id); leased {
		res.State = heddlev1.State_STATE_RUNNING
		res.Reasons = slices.DeleteFunc(res.Reasons, func(r *heddlev1.Reason) bool { return !isFlowProblem(r) })
		res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: "running", Text: fmt.Sprintf("it is running on worker %q", worker)})
		if h, _, _ := s.scheduler.Holding(id); h.Overdue { // only the leader knows
			res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: "overdue", Text: fmt.Sprintf(
				"it has overrun its time limit, but its handler has not returned, so it keeps its place; restart worker %q to end it", worker)})
		}
		return res, nil
	}
	if res.GetState() == heddlev1.State_STATE_AVAILABLE {
		if err := s.explainDueJob(ctx, id, res); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// isFlowProblem reports whether a reason is about a stuck or marked flow. Those hold whether or not a round is running.
func isFlowProblem(r *heddlev1.Reason) bool {
	return r.GetCode() == "stuck" || r.GetCode() == "cancel waits" || r.GetCode() == "mark"
}

// explainDueJob adds what keeps a due job from being dispatched. Where nothing
// does, it is about to be.
func (s *jobService) explainDueJob(ctx context.Context, id uid.Job, res *heddlev1.JobServiceExplainResponse) error {
	add := func(code, format string, args ...any) {
		res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: code, Text: fmt.Sprintf(format, args...)})
	}
	if !s.scheduler.Ready() {
		add("no leader", "no leader is handing out jobs right now")
		return nil
	}
	j, err := s.reader.Job(ctx, id)
	if err != nil {
		return err
	}
	full, err := s.scheduler.KeptBackBy(j)
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	why := readClosingCauses(ctx, s.backlogs, anyClosed(full))
	for _, r := range full {
		add("limit", "%s", why.explainResource(r, time.Now()))
		if err := s.explainHolders(id, r, add); err != nil {
			return err
		}
	}
	if err := s.explainIsolation(id, j, add); err != nil {
		return err
	}
	switch served := s.scheduler.Serving(j.GetQueue(), j.GetKind()); {
	case !served.Queue:
		add("no worker for this queue", "no connected worker serves queue %q; start one that does", j.GetQueue())
		return nil
	case !served.Kind:
		add("no worker for this kind", "no connected worker handles kind %q in queue %q; %s", j.GetKind(), j.GetQueue(), s.adviceForUnhandledKind(j))
		return nil
	case slices.ContainsFunc(res.GetReasons(), func(r *heddlev1.Reason) bool { return !isFlowProblem(r) }): // paused, or kept back; workers are there
	case !served.Free:
		add("no free slot", "all workers that handle kind %q in queue %q are busy", j.GetKind(), j.GetQueue())
	default:
		add("dispatching", "it is due, and starts when its turn comes")
	}
	return s.explainAhead(ctx, id, add)
}

// explainHolders says why the jobs that fill a resource may not make room for the job id by themselves.
func (s *jobService) explainHolders(id uid.Job, r dispatch.Resource, add func(code, format string, args ...any)) error {
	if r.Limit.Running <= 0 || r.Running < int(r.Limit.Running) {
		return nil
	}
	holders, err := s.scheduler.Holders(r.Name, maxHoldersExamined)
	if errors.Is(err, ErrNotLeader) {
		return nil
	}
	var overdue, waiting int
	var late, parent string
	for _, h := range holders {
		if h.Overdue {
			overdue++
			if overdue == 1 {
				late = fmt.Sprintf("job %s on worker %q", h.Job, h.Worker)
			}
		}
		anything, this := s.waitingHandlers.isWaiting(h.Job, id.Workflow)
		if anything {
			waiting++
		}
		if this {
			parent = h.Job.String()
		}
	}
	switch {
	case overdue == 1:
		add("overdue", "%s has overrun its time limit, and keeps its place at %s until its handler returns; restart that worker to end it", late, r.Name)
	case overdue > 1:
		add("overdue", "%d jobs have overrun their time limits, such as %s, and keep their places at %s until their handlers return; restart their workers to end them", overdue, late, r.Name)
	}
	if parent != "" && waiting == len(holders) {
		add("deadlock", "each job that has a place at %s is itself waiting for other work, and job %s is waiting for this one; raise the limit, or let such jobs continue with Then instead of waiting", r.Name, parent)
	}
	return err
}

// explainIsolation says if a job waits to run alone, or if a worker is kept free for another one that does.
func (s *jobService) explainIsolation(id uid.Job, j *heddlev1.Job, add func(code, format string, args ...any)) error {
	isolation, err := s.scheduler.Isolation(id, j)
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	const lost = "it has lost its worker %d times and may be the cause, so it runs alone"
	switch {
	case isolation.BesideLongIn > 0:
		add("runs alone", lost+"; it waits up to %v more for a worker that has no other job; start another worker to run it now",
			isolation.Losses, isolation.BesideLongIn.Round(time.Second))
	case isolation.Losses > 0:
		add("runs alone", lost+"; it starts when a worker has finished its other jobs, or has been given %v for that", isolation.Losses, dispatch.HoldBackTime)
	}
	for _, session := range isolation.HeldBack {
		add("worker held back", "worker %q is kept free for a job that has lost its worker twice or more and runs alone; that lasts at most %v for each such job",
			s.scheduler.Name(session), 2*dispatch.HoldBackTime)
	}
	return nil
}

// adviceForUnhandledKind says what to do about a job whose kind no worker handles. JSON makes it easy to mix up jobs and flows.
func (s *jobService) adviceForUnhandledKind(j *heddlev1.Job) string {
	name, isFlow := strings.CutPrefix(j.GetKind(), flow.Prefix)
	switch {
	case isFlow && s.scheduler.Serving(j.GetQueue(), name).Kind:
		return fmt.Sprintf(`workers have a job called %q, so cancel this run and submit it as "job", not as "flow"`, name)
	case !isFlow && s.scheduler.Serving(j.GetQueue(), flow.Prefix+name).Kind:
		return fmt.Sprintf(`workers have a flow called %q, so cancel this run and submit it as "flow", not as "job"`, name)
	case j.GetKind() == placeholder.RunKind:
		return "start the ready-made worker or heddle dev with --allow-run and the folder of the file"
	}
	return "start one that has a handler for it"
}

// explainAhead tells how many jobs come first whatever else becomes free. It gives no place
// in line: that depends on which jobs end first, and on the other keys.
func (s *jobService) explainAhead(ctx context.Context, id uid.Job, add func(code, format string, args ...any)) error {
	n, err := s.reader.Ahead(ctx, id, maxJobsAhead+1)
	switch {
	case n == 1:
		add("ahead", "1 job of the same kind, key and resources is ahead of it")
	case n > maxJobsAhead:
		add("ahead", "more than %d jobs of the same kind, key and resources are ahead of it", maxJobsAhead)
	case n > 1:
		add("ahead", "%d jobs of the same kind, key and resources are ahead of it", n)
	}
	return err
}

// explainCalls adds why the calls that a flow waits for have not ended. One job answers for a batch.
func (s *jobService) explainCalls(ctx context.Context, flow uid.Job, res *heddlev1.JobServiceExplainResponse, budget *int) error {
	if len(res.GetReasons()) == 0 || res.GetReasons()[0].GetCode() != "flow" {
		return nil
	}
	for _, node := range res.GetReasons()[0].GetNodes() {
		if *budget == 0 {
			break
		}
		*budget--
		name, job, err := s.jobOfCall(ctx, uid.Job{Workflow: flow.Workflow, Node: node})
		if err != nil {
			return err
		} else if job.Node == 0 {
			continue
		}
		call, err := s.explain(ctx, job, budget)
		if err != nil {
			return err
		}
		for _, r := range call.GetReasons() {
			known := slices.ContainsFunc(res.GetReasons(), func(o *heddlev1.Reason) bool { return o.GetText() == r.GetText() })
			if r.GetCode() == "flow" || !known && r.GetCode() != "ended" {
				res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: r.GetCode(), Text: fmt.Sprintf("%q: %s", name, r.GetText()), Nodes: r.GetNodes()})
			}
		}
	}
	return nil
}

// jobOfCall returns the name of a call and its job or, for a batch, the one that has waited longest. That may be none.
func (s *jobService) jobOfCall(ctx context.Context, call uid.Job) (name string, job uid.Job, err error) {
	j, err := s.reader.Job(ctx, call)
	if !errors.Is(err, model.ErrNotFound) {
		return j.GetName(), call, err
	}
	batch, err := s.pages.Batch(ctx, call.Workflow, call.Node)
	if i := slices.IndexFunc(batch.GetBlockers(), func(j *heddlev1.Job) bool { return !hasEnded(j.GetState()) }); i >= 0 {
		job = uid.Job{Workflow: call.Workflow, Node: batch.GetBlockers()[i].GetNode()}
	}
	return batch.GetBatch().GetBatch().GetName(), job, err
}

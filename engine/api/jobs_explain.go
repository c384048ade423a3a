package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

const (
	// maxCallsExplained bounds the calls in the explanation of a flow, including those of nested flows.
	maxCallsExplained = 5
	// maxJobsAhead is where the count of the jobs that are ahead of a due job stops.
	maxJobsAhead = 1000
	// maxHoldersExamined bounds how many of the running jobs that fill a resource are examined.
	maxHoldersExamined = 1000
)

// Explain says why a job is not running. It begins with what the tables say. For a due job, it
// adds what the dispatcher knows about workers and limits.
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

// explain explains a job. If the job is a flow, it also explains up to *callsLeft of the calls that
// the flow waits for, and subtracts them from *callsLeft.
func (s *jobService) explain(ctx context.Context, id uid.Job, callsLeft *int) (*heddlev1.JobServiceExplainResponse, error) {
	res, err := s.reader.Explain(ctx, id)
	if err != nil {
		return nil, err
	}
	if !mayBeLeased(res.GetState()) {
		return res, s.explainCalls(ctx, id, res, callsLeft)
	}
	if _, worker, leased := s.scheduler.LeaseOf(id); leased {
		s.explainRunningJob(id, worker, res)
		return res, nil
	}
	if res.GetState() == heddlev1.State_STATE_AVAILABLE {
		if err := s.explainDueJob(ctx, id, res); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// addReason appends a reason to an explanation. Programs rely on the code, and people read the text.
func addReason(res *heddlev1.JobServiceExplainResponse, code, format string, args ...any) {
	res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: code, Text: fmt.Sprintf(format, args...)})
}

// keepsJobWaiting reports whether a reason says why a job does not start. The other reasons are
// about a stuck or marked flow, or a stopping job, and apply whether or not it is running.
func keepsJobWaiting(reason *heddlev1.Reason) bool {
	code := reason.GetCode()
	return code != "stuck" && code != "cancel waits" && code != "mark" && code != "stopping"
}

// explainRunningJob corrects the explanation of a job that has a lease. The tables know nothing of
// leases, so they have explained why it is waiting.
func (s *jobService) explainRunningJob(id uid.Job, worker string, res *heddlev1.JobServiceExplainResponse) {
	res.State = heddlev1.State_STATE_RUNNING
	res.Reasons = slices.DeleteFunc(res.Reasons, keepsJobWaiting)
	addReason(res, "running", "it is running on worker %q", worker)
	if holder, _, _ := s.scheduler.Holding(id); holder.Overdue { // this fails unless the engine leads, and then nothing is added
		addReason(res, "overdue", "the job exceeded its timeout, but still counts as running because its handler has not returned; restart worker %q to stop it", worker)
	}
}

// explainDueJob adds what keeps a due job from being handed out. If nothing does, it says that the
// job is about to start.
func (s *jobService) explainDueJob(ctx context.Context, id uid.Job, res *heddlev1.JobServiceExplainResponse) error {
	if !s.scheduler.Ready() {
		addReason(res, "no leader", "no leader is dispatching jobs right now")
		return nil
	}
	if err := s.scheduler.Suspended(); err != nil {
		addReason(res, "dispatch suspended", `no job starts until results can be stored again: %s; "heddle status" has the details`, describeSuspension(err))
		return nil
	}
	job, err := s.reader.Job(ctx, id)
	if err != nil {
		return err
	}
	if err := s.explainLimits(ctx, id, job, res); err != nil {
		return err
	}
	if err := s.explainIsolation(id, job, res); err != nil {
		return err
	}
	switch serving := s.scheduler.Serving(job.GetQueue(), job.GetKind()); {
	case !serving.Queue:
		addReason(res, "no worker for this queue", "no connected worker serves queue %q; start one that does", job.GetQueue())
		return nil
	case !serving.Kind:
		addReason(res, "no worker for this kind", "no connected worker handles %s in queue %q; %s", describeKind(job), job.GetQueue(), s.adviceForUnhandledKind(job))
		return nil
	case slices.ContainsFunc(res.GetReasons(), keepsJobWaiting):
		// A pause or a limit already explains the wait, so it does not matter whether a slot is free.
	case !serving.Free:
		addReason(res, "no free slot", "all workers that handle %s in queue %q are busy", describeKind(job), job.GetQueue())
	default:
		addReason(res, "dispatching", "it is due, and starts when its turn comes")
	}
	return s.explainAhead(ctx, id, res)
}

// describeSuspension says why outcomes cannot be stored. It omits details, because the caller may not see the cluster.
func describeSuspension(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "writes to postgres hang, for example because a synchronous standby is missing or a table is locked"
	}
	if refusal := sqlstate.Find(err); refusal != nil && sqlstate.Of(refusal.SQLState()).Kind == sqlstate.Conflict {
		return "writes to postgres are waiting for a lock"
	}
	return describePostgresError(err)
}

// explainLimits adds a reason for each resource whose limit keeps a job from starting.
func (s *jobService) explainLimits(ctx context.Context, id uid.Job, job *heddlev1.Job, res *heddlev1.JobServiceExplainResponse) error {
	blocking, err := s.scheduler.KeptBackBy(job)
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	seesOtherJobs := !access.From(ctx).IsRestricted()
	causes := readClosingCauses(ctx, s.backlogs, anyClosed(blocking))
	for _, limited := range blocking {
		addReason(res, "limit", "%s", causes.explainResource(limited, time.Now()))
		if limited.Full && limited.Closed {
			res.Reasons[len(res.Reasons)-1].ClosedResource = limited.Name
		}
		if !seesOtherJobs {
			continue
		}
		if err := s.explainHolders(id, limited, res); err != nil {
			return err
		}
	}
	return nil
}

// explainHolders adds why the running jobs that fill a resource may never end by themselves: they
// have overrun their time limits, or they wait for the job id, which waits for them in turn.
func (s *jobService) explainHolders(id uid.Job, limited dispatch.Resource, res *heddlev1.JobServiceExplainResponse) error {
	if limited.Limit.Running <= 0 || limited.Running < int(limited.Limit.Running) {
		return nil
	}
	holders, err := s.scheduler.Holders(limited.Name, maxHoldersExamined)
	if errors.Is(err, ErrNotLeader) {
		return nil
	}
	var overdueCount, waitingCount int
	var firstOverdue, waitingForThis string
	for _, holder := range holders {
		if holder.Overdue {
			overdueCount++
			if overdueCount == 1 {
				firstOverdue = fmt.Sprintf("job %s on worker %q", holder.Job, holder.Worker)
			}
		}
		forAnything, forThisWorkflow := s.waitingHandlers.isWaiting(holder.Job, id.Workflow)
		if forAnything {
			waitingCount++
		}
		if forThisWorkflow {
			waitingForThis = holder.Job.String()
		}
	}
	switch {
	case overdueCount == 1:
		addReason(res, "overdue", "%s exceeded its timeout, and counts against the limit on %s until its handler returns; restart that worker to stop it", firstOverdue, limited.Name)
	case overdueCount > 1:
		addReason(res, "overdue", "%d jobs, such as %s, exceeded their timeouts, "+
			"and count against the limit on %s until their handlers return; restart their workers to stop them", overdueCount, firstOverdue, limited.Name)
	}
	if waitingForThis != "" && waitingCount == len(holders) {
		addReason(res, "deadlock", "the limit on %s is used up by jobs that are themselves waiting for other work, "+
			"and job %s is waiting for this job; raise the limit, or make those jobs add a continuation with Then instead of waiting", limited.Name, waitingForThis)
	}
	return err
}

// explainIsolation adds a reason if the job must run alone on a worker, because it may have crashed
// earlier ones. It also adds one if a worker is kept free for another such job.
func (s *jobService) explainIsolation(id uid.Job, job *heddlev1.Job, res *heddlev1.JobServiceExplainResponse) error {
	isolation, err := s.scheduler.Isolation(id, job)
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	const whyAlone = "the job lost its worker %d times and may be causing the crashes, so it runs alone"
	switch {
	case isolation.BesideLongIn > 0:
		addReason(res, "runs alone", whyAlone+"; it waits up to %v more for an idle worker; start another worker to run it now",
			isolation.Losses, isolation.BesideLongIn.Round(time.Second))
	case isolation.Losses > 0:
		addReason(res, "runs alone", whyAlone+"; it starts when a worker has finished its other jobs, or has had %v to finish them; "+
			"a busy worker spends about half of its time on such jobs, so start more workers to speed this up", isolation.Losses, dispatch.HoldBackTime)
	}
	for _, session := range isolation.HeldBack {
		addReason(res, "worker held back", "worker %q is reserved for a job that must run alone because "+
			"it lost its worker at least twice; each reservation lasts at most %v",
			s.scheduler.Name(session), dispatch.MaxHoldBackTime)
	}
	return nil
}

// describeKind names the kind of a job for a sentence about its workers.
func describeKind(job *heddlev1.Job) string {
	switch {
	case builtin.IsLockKind(job.GetKind()):
		return "locks"
	case builtin.IsRecord(job.GetKind(), job.GetName()):
		return "workflow files"
	}
	return fmt.Sprintf("kind %q", job.GetKind())
}

// adviceForUnhandledKind says what to do about a job whose kind no worker handles. It first checks
// whether a job was submitted as a flow or the other way round, which is an easy mistake in JSON.
func (s *jobService) adviceForUnhandledKind(job *heddlev1.Job) string {
	name, isFlow := strings.CutPrefix(job.GetKind(), flow.Prefix)
	switch {
	case builtin.IsLockKind(job.GetKind()):
		return "call sdklock.Register in a worker"
	case builtin.IsRecord(job.GetKind(), job.GetName()):
		return "start the built-in worker or heddle dev"
	case isFlow && s.scheduler.Serving(job.GetQueue(), name).Kind:
		return fmt.Sprintf(`workers have a job called %q, so cancel this run and submit it as "job", not as "flow"`, name)
	case !isFlow && s.scheduler.Serving(job.GetQueue(), flow.Prefix+name).Kind:
		return fmt.Sprintf(`workers have a flow called %q, so cancel this run and submit it as "flow", not as "job"`, name)
	case job.GetKind() == placeholder.RunKind:
		return "start the built-in worker or heddle dev with --allow-run DIR, where DIR contains the workflow file"
	}
	return "start one that has a handler for this job kind"
}

// explainAhead adds how many jobs will certainly start before this one. That is not its position in
// the queue, which also depends on the other keys and on which running jobs end first.
func (s *jobService) explainAhead(ctx context.Context, id uid.Job, res *heddlev1.JobServiceExplainResponse) error {
	n, err := s.reader.CountJobsAhead(ctx, id, maxJobsAhead+1)
	switch {
	case n == 1:
		addReason(res, "ahead", "1 job of the same kind, key and resources is ahead of it")
	case n > maxJobsAhead:
		addReason(res, "ahead", "more than %d jobs of the same kind, key and resources are ahead of it", maxJobsAhead)
	case n > 1:
		addReason(res, "ahead", "%d jobs of the same kind, key and resources are ahead of it", n)
	}
	return err
}

// explainCalls adds why the calls that a parked flow waits for have not ended. It does nothing for
// any other job.
func (s *jobService) explainCalls(ctx context.Context, flowID uid.Job, res *heddlev1.JobServiceExplainResponse, callsLeft *int) error {
	if len(res.GetReasons()) == 0 || res.GetReasons()[0].GetCode() != "flow" {
		return nil
	}
	for _, node := range res.GetReasons()[0].GetNodes() {
		if *callsLeft == 0 {
			break
		}
		*callsLeft--
		call, err := s.findAwaitedCall(ctx, uid.Job{Workflow: flowID.Workflow, Node: node})
		if err != nil {
			return err
		}
		if call.job.Node == 0 {
			continue
		}
		explained, err := s.explain(ctx, call.job, callsLeft)
		if err != nil {
			return err
		}
		for _, reason := range explained.GetReasons() {
			isRepeated := slices.ContainsFunc(res.GetReasons(), func(r *heddlev1.Reason) bool { return r.GetText() == reason.GetText() })
			switch code := reason.GetCode(); {
			case code == "flow" && call.isClaim: // the flow's own reason names the lock
			case code == "flow" || !isRepeated && code != "ended":
				if code != "circle" { // a circle names its runs itself
					reason.Text = fmt.Sprintf("%q: %s", call.name, reason.GetText())
				}
				res.Reasons = append(res.Reasons, reason)
			}
		}
	}
	return nil
}

// awaitedCall is a call that a flow waits for.
type awaitedCall struct {
	name string
	// job is the one to explain for it. If the call is a batch, that is the unfinished job in it that has waited longest.
	// If there is none, it is zero.
	job     uid.Job
	isClaim bool // it asks for a lock
}

func (s *jobService) findAwaitedCall(ctx context.Context, node uid.Job) (awaitedCall, error) {
	single, err := s.reader.Job(ctx, node)
	if !errors.Is(err, model.ErrNotFound) {
		return awaitedCall{name: single.GetName(), job: node, isClaim: single.GetKind() == builtin.ClaimKind}, err
	}
	batch, err := s.views.Batch(ctx, node.Workflow, node.Node)
	call := awaitedCall{name: batch.GetBatch().GetBatch().GetName()}
	isUnfinished := func(j *heddlev1.Job) bool { return !hasEnded(j.GetState()) }
	if i := slices.IndexFunc(batch.GetBlockers(), isUnfinished); i >= 0 {
		call.job = uid.Job{Workflow: node.Workflow, Node: batch.GetBlockers()[i].GetNode()}
	}
	return call, err
}

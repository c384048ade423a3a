package views

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// addStalledProblems adds a problem for each queue that stands still although it has workers. For search.StalledAfter, a job
// has been due, no attempt has ended, and the jobs in its way have been running without a time limit that would still end them.
func (v *Views) addStalledProblems(ctx context.Context, search model.ProblemSearch, due []dispatch.Route, found *model.Problems) error {
	if search.Congestion == nil || len(due) == 0 {
		return nil
	}
	since := found.At.Add(-search.StalledAfter)
	waiting, err := v.longWaitingJobs(ctx, search, due, since, found)
	if err != nil || len(waiting) == 0 {
		return err
	}
	jobs, err := v.JobsByID(ctx, waiting)
	if err != nil {
		return err
	}
	isListed := map[string]bool{}
	for _, id := range waiting {
		job := jobs[id]
		if job == nil || isListed[job.GetQueue()] {
			continue
		}
		congestion := search.Congestion(job)
		if congestion.Cause == "" {
			continue
		}
		isPassing, err := v.anyMayEndByItself(ctx, congestion.Holders, since, found.At)
		if err != nil {
			return err
		}
		if !isPassing {
			congestion.Holders, err = v.jobsOfRunsInScope(ctx, congestion.Holders)
			if err != nil {
				return err
			}
			isListed[job.GetQueue()] = true
			found.All = append(found.All, stalledProblem(job, congestion))
		}
	}
	return nil
}

// longWaitingJobs returns one job for each route that has workers, if it has been due since a time and no attempt has ended in
// its queue meanwhile. The oldest comes first.
func (v *Views) longWaitingJobs(ctx context.Context, search model.ProblemSearch, due []dispatch.Route, since time.Time, found *model.Problems) ([]uid.Job, error) {
	moving, err := v.readDB.QueuesWithEnds(ctx, tables.TimeParam(since.Truncate(time.Minute)))
	if err != nil {
		return nil, err
	}
	leases := v.leases()
	params := db.LongDueJobsParams{Since: tables.TimeParam(since), MaxRows: int32(min(leases.LeaseCount(), v.thresholds.MaxRunningSkipped) + 1)}
	for _, r := range due {
		if _, handled := search.Serves(r.Queue, r.Kind); handled && !slices.Contains(moving, r.Queue) {
			params.Routes = append(params.Routes, r.ID)
		}
	}
	if len(params.Routes) == 0 {
		return nil, nil
	}
	rows, err := v.readDB.LongDueJobs(ctx, params)
	var waiting []uid.Job
	hasJob, jobsRead := map[int32]bool{}, map[int32]int{}
	for _, r := range rows {
		job := uid.Job{Workflow: r.WorkflowID, Node: r.Node}
		if _, _, isRunning := leases.LeaseOf(job); !isRunning && !hasJob[r.Route] {
			hasJob[r.Route] = true
			waiting = append(waiting, job)
		}
		jobsRead[r.Route]++
		if !hasJob[r.Route] && jobsRead[r.Route] > v.thresholds.MaxRunningSkipped {
			found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_STALLED)
		}
	}
	return waiting, err
}

// anyMayEndByItself reports whether one of some running jobs has started after a time, or is within a time limit.
func (v *Views) anyMayEndByItself(ctx context.Context, running []uid.Job, since, now time.Time) (bool, error) {
	jobs, err := v.JobsByID(ctx, running)
	if err != nil {
		return false, err
	}
	for id, job := range jobs {
		lease, _, isRunning := v.leases().LeaseOf(id)
		started := time.UnixMicro(lease.GrantedAt)
		options := job.GetOptions()
		limit := max(options.GetTimeout().AsDuration(), options.GetDeadline().AsDuration())
		if !isRunning || started.After(since) || started.Add(limit).After(now) || options.GetHeartbeatTimeout().AsDuration() > 0 {
			return true, nil
		}
	}
	return false, nil
}

func stalledProblem(due *heddlev1.Job, congestion model.Congestion) *heddlev1.Problem {
	cause := congestion.Cause + ", and no attempt is finishing"
	if len(congestion.Holders) > 0 {
		cause = fmt.Sprintf("%s by jobs that are not finishing, such as %s", congestion.Cause, congestion.Holders[0])
	}
	return &heddlev1.Problem{
		Type:    heddlev1.ProblemType_PROBLEM_TYPE_STALLED,
		Subject: due.GetQueue(),
		Title:   "Queue " + due.GetQueue() + " is stalled",
		Cause:   cause + "; if handlers hang, restart their workers; if the jobs are just slow, give them a timeout, because jobs within their timeout are not reported",
		First:   due.GetRunAt(),
		Ongoing: true,
		Path:    "/jobs?state=running,available&q=" + url.QueryEscape(searchWord("queue", due.GetQueue())),
	}
}

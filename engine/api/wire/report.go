package wire

import (
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// endings are those that a worker may report.
var endings = map[heddlev1.Ending]model.Ending{
	heddlev1.Ending_ENDING_SUCCEEDED:       model.EndSucceeded,
	heddlev1.Ending_ENDING_FAILED:          model.EndFailed,
	heddlev1.Ending_ENDING_FAILED_NO_RETRY: model.EndFailed, // and Final
	heddlev1.Ending_ENDING_SNOOZED:         model.EndSnoozed,
	heddlev1.Ending_ENDING_CANCELLED:       model.EndCancelled,
	heddlev1.Ending_ENDING_RELEASED:        model.EndReleased,
	heddlev1.Ending_ENDING_TIMEOUT:         model.EndTimeout,
	heddlev1.Ending_ENDING_PARKED:          model.EndParked,
}

// Report checks and converts one report, and makes its error fit to be kept. Only
// a report of a success may have a result or a graph. What is wrong with the graph
// itself is noted in the report.
func (l Limits) Report(r *heddlev1.AttemptReport) (model.Report, error) {
	return l.ReportWithPaths(r, nil)
}

// ReportWithPaths is Report for graphs that may name nodes of their workflow by path. existing finds those.
func (l Limits) ReportWithPaths(r *heddlev1.AttemptReport, existing func(id uid.Workflow, path string) (dag.ID, error)) (model.Report, error) {
	job, err := JobFromBytes(r.GetWorkflowId(), r.GetNode())
	if err != nil {
		return model.Report{}, err
	}
	ending, known := endings[r.GetEnding()]
	if !known {
		return model.Report{}, invalid("ending", "%d is unknown", int32(r.GetEnding()))
	}
	after, err := Duration("after", r.GetAfter(), maxDuration)
	if err != nil {
		return model.Report{}, err
	}
	if err := l.checkBodySize("result", len(r.GetResult())); err != nil {
		return model.Report{}, err
	}
	if ending != model.EndSucceeded {
		if len(r.GetResult()) > 0 {
			return model.Report{}, invalid("result", "is set, but the attempt did not succeed")
		}
		if r.GetThen() != nil {
			return model.Report{}, invalid("then", "is set, but the attempt did not succeed")
		}
	}
	if r.GetRanUs() < 0 {
		return model.Report{}, invalid("ran_us", "%d is negative", r.GetRanUs())
	}
	if r.GetThrottled() != "" {
		if ending != model.EndSnoozed {
			return model.Report{}, invalid("throttled", "is set, but the attempt did not end as snoozed")
		}
		if err := resource.CheckName(r.GetThrottled()); err != nil {
			return model.Report{}, invalid("throttled", "%v", err)
		}
		after = min(after, resource.MaxPer)
	}
	if r.GetEndedUsAgo() < 0 {
		return model.Report{}, invalid("ended_us_ago", "%d is negative", r.GetEndedUsAgo())
	}
	out := model.Report{
		Job: job, Lease: r.GetLease(), Steps: r.GetSteps(), Done: r.GetDone(), Ending: ending, Final: r.GetEnding() == heddlev1.Ending_ENDING_FAILED_NO_RETRY,
		Result: r.GetResult(), Ran: time.Duration(r.GetRanUs()) * time.Microsecond, Ago: time.Duration(r.GetEndedUsAgo()) * time.Microsecond,
		Throttled: r.GetThrottled(), CutOff: r.GetCutOff(), Undos: r.Undos,
	}
	if r.GetUndos() < 0 {
		return model.Report{}, invalid("undos", "%d is negative", r.GetUndos())
	}
	if r.GetAfter() != nil {
		d := after // on its own: most reports have none
		out.After = &d
	}
	if r.GetError() != "" {
		out.Error = sanitizeText(r.GetError(), maxErrorBytes)
	}
	if r.GetRound() != nil {
		if r.GetThen() != nil {
			return model.Report{}, invalid("then", "is set, but so is round; a flow adds nodes with its calls")
		}
		out.Round, err = l.Round(r.GetRound())
		if err != nil {
			return model.Report{}, Within("round", err)
		}
	}
	switch {
	case r.GetThen() == nil:
	case existing == nil:
		out.Then, out.Fault = l.Then(r.GetThen())
	default:
		out.Then, out.Fault = l.Append(r.GetThen(), func(path string) (dag.ID, error) { return existing(job.Workflow, path) })
	}
	return out, nil
}

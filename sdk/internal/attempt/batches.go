package attempt

import (
	"fmt"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// LargeAdditions names, for errors, the additions that are uploaded in parts.
const LargeAdditions = "additions that are larger than one request"

// LargeAdditionAdvice returns the text that follows an engine's refusal of an added graph that is too large.
func LargeAdditionAdvice(engineLacksBatches bool) string {
	if engineLacksBatches {
		return "; to add more jobs than fit into one request, upgrade all engines in the cluster"
	}
	return "; nested batches and jobs with dependencies must fit into one request, so split them across several calls to AddNow or Append"
}

// RequireBatches returns an error that wraps dag.ErrRefused if an engine is below ability.Batches. what names the work in it.
func (a *Attempt) RequireBatches(what string) error {
	if a.EngineLacksBatches {
		return fmt.Errorf("%w: the engines do not support %s; upgrade all engines in the cluster", dag.ErrRefused, what)
	}
	return nil
}

// failIfSkipIsUnknown turns a skip that the engines would not understand into a failed attempt, and corrects output.
func (a *Attempt) failIfSkipIsUnknown(end End, output *Output) End {
	if end.Ending != heddlev1.Ending_ENDING_SKIPPED || !a.EngineLacksBatches {
		return end
	}
	output.Err = fmt.Errorf("the handler skipped the job (%s): %w", end.Error, a.RequireBatches("heddle.Skip"))
	end.Ending = heddlev1.Ending_ENDING_FAILED
	end.Error = output.Err.Error()
	return end
}

// InFlow returns the end as it counts in a flow, which cannot be skipped. There, a skip is a final failure.
func (e End) InFlow() End {
	if e.Ending == heddlev1.Ending_ENDING_SKIPPED {
		e.Ending = heddlev1.Ending_ENDING_FAILED_NO_RETRY
	}
	return e
}

package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/intake"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Ends remembers how runs have ended recently, so that WaitMany needs no read from Postgres.
type Ends interface {
	// Await returns when one of the runs has ended, or when ctx has. submitted says when each run
	// was submitted. A run that is older than what Ends remembers is returned too, without an
	// outcome, since its end may have been missed.
	Await(ctx context.Context, runs []uid.Workflow, submitted []time.Time) []*heddlev1.RunEnd
}

// maxTransitTime is the longest time that a request is assumed to take from the client to here. If it
// took longer and the leader has changed meanwhile, an end may be missed. The caller then waits until
// its timeout.
const maxTransitTime = 100 * time.Millisecond

// WaitMany returns when at least one of many recently submitted runs has ended. A run that it lists
// without an outcome is one for which the caller has to call Wait.
func (s *workflowService) WaitMany(ctx context.Context, req *connect.Request[heddlev1.WaitManyRequest]) (*connect.Response[heddlev1.WaitManyResponse], error) {
	m := req.Msg
	sentAt := time.Now().Add(-maxTransitTime)
	timeout, err := durationOrDefault("timeout", m.GetTimeout(), defaultWait, maxLongPoll)
	if err != nil {
		return nil, err
	}
	if n := len(m.GetRuns()); n == 0 || n > maxItemsPerCall {
		return nil, wire.Invalid("runs", "%d runs are not in 1..%d", n, maxItemsPerCall)
	}
	runs := make([]uid.Workflow, len(m.GetRuns()))
	submittedAt := make([]time.Time, len(m.GetRuns()))
	faults := itemFaults{}
	for i, run := range m.GetRuns() {
		job, err := wire.JobFromBytes(run.GetWorkflowId(), 1)
		if err != nil {
			faults[i] = wire.Within(fmt.Sprintf("runs[%d]", i), cmp.Or(decodingFault(run), err))
			continue
		}
		ageMicros := min(max(run.GetAgeUs(), 0), time.Hour.Microseconds())
		runs[i] = job.Workflow
		submittedAt[i] = sentAt.Add(-time.Duration(ageMicros) * time.Microsecond)
	}
	if len(faults) == 0 {
		faults, err = s.reach.refusalsOfRuns(ctx, forViewersAndSubmitters, runs)
	}
	if err := cmp.Or(err, faults.errorIfAll(len(runs))); err != nil {
		return nil, err
	}
	res := &heddlev1.WaitManyResponse{}
	if len(faults) > 0 { // Wait tells the caller what is wrong with these
		for _, i := range faults.indexes() {
			_ = auditRefusal(ctx, faults[i])
			res.Ends = append(res.Ends, &heddlev1.RunEnd{Place: int32(i)})
		}
		return connect.NewResponse(res), nil
	}
	if _, leading := s.scheduler.Leader(); !leading || s.ends == nil {
		// Only the leader sees runs end, so the caller has to call Wait for each.
		for i := range runs {
			res.Ends = append(res.Ends, &heddlev1.RunEnd{Place: int32(i)})
		}
		return connect.NewResponse(res), nil
	}
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	intake.ReleaseMemory(ctx)
	res.Ends = s.ends.Await(waitCtx, runs, submittedAt)
	return connect.NewResponse(res), ctx.Err()
}

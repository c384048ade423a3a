package api

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/intake"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Ends knows how runs have ended lately.
type Ends interface {
	// Await returns when one of the runs has ended, or ctx has. It also answers for runs whose
	// end it may have missed, because they were submitted too long ago.
	Await(ctx context.Context, runs []uid.Workflow, submitted []time.Time) []*heddlev1.RunEnd
}

// maxTransitTime is how long a call is taken to have been under way at most. If it took longer, and
// the leader has changed meanwhile, its caller waits until the timeout.
const maxTransitTime = 100 * time.Millisecond

// WaitMany answers when one of some runs has ended that were submitted a moment ago.
func (s *workflowService) WaitMany(ctx context.Context, req *connect.Request[heddlev1.WaitManyRequest]) (*connect.Response[heddlev1.WaitManyResponse], error) {
	m, now := req.Msg, time.Now()
	timeout, err := durationOrDefault("timeout", m.GetTimeout(), defaultWait, maxLongPoll)
	if err != nil {
		return nil, err
	}
	if n := len(m.GetRuns()); n == 0 || n > maxItemsPerCall {
		return nil, wire.Invalid("runs", "%d runs are not in 1..%d", n, maxItemsPerCall)
	}
	runs, submitted := make([]uid.Workflow, len(m.GetRuns())), make([]time.Time, len(m.GetRuns()))
	for i, r := range m.GetRuns() {
		job, err := wire.JobFromBytes(r.GetWorkflowId(), 1)
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("runs[%d]", i), err)
		}
		age := min(max(r.GetAgeUs(), 0), time.Hour.Microseconds())
		runs[i], submitted[i] = job.Workflow, now.Add(-maxTransitTime-time.Duration(age)*time.Microsecond)
	}
	res := &heddlev1.WaitManyResponse{}
	if _, leading := s.scheduler.Leader(); !leading || s.ends == nil {
		for i := range runs {
			res.Ends = append(res.Ends, &heddlev1.RunEnd{Place: int32(i)})
		}
		return connect.NewResponse(res), nil
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	intake.ReleaseMemory(ctx)
	res.Ends = s.ends.Await(waiting, runs, submitted)
	return connect.NewResponse(res), ctx.Err()
}

package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

var _ attempt.FlowBackend = (*job)(nil)

// ReadCalls reads what the flow has stored, apart from the calls that this worker knows.
func (j *job) ReadCalls(ctx context.Context) (*heddlev1.FlowState, error) {
	cache, key := &j.s.w.calls, flowKey{string(j.Lease.GetWorkflowId()), j.Lease.GetNode()}
	known := cache.take(key)
	for {
		// The last known call is read again: it shows whether the database still has the same history.
		from := max(len(known.calls)-1, 0)
		state, err := j.readFrom(ctx, from)
		switch {
		case err != nil:
			return nil, err
		case state != nil && (from == 0 || known.goesOnIn(state)):
			state.Calls = append(known.calls[:from:from], state.Calls...)
			cache.put(key, known, state)
			j.read, j.readAt = state.GetNowUs(), time.Now()
			return state, nil
		}
		known = knownCalls{}
	}
}

// readFrom reads all pages from a place on. It returns nil if the flow has changed in between.
func (j *job) readFrom(ctx context.Context, from int) (*heddlev1.FlowState, error) {
	var all *heddlev1.FlowState
	for {
		page, err := j.readCalls(ctx, &heddlev1.ReadCallsRequest{From: int32(from + len(all.GetCalls()))})
		if err != nil {
			return nil, err
		}
		switch state := page.GetState(); {
		case all == nil:
			all = state
		case state.GetWrites() != all.GetWrites() || state.GetLife() != all.GetLife():
			return nil, nil
		default:
			all.Calls, all.Mail, all.More = append(all.Calls, state.GetCalls()...), state.GetMail(), state.GetMore()
			all.Stopping, all.Overdue = state.GetStopping(), state.GetOverdue()
		}
		if !all.GetMore() {
			return all, nil
		}
	}
}

func (j *job) readCalls(ctx context.Context, req *heddlev1.ReadCallsRequest) (*heddlev1.ReadCallsResponse, error) {
	req.Session, req.Lease, req.KnowsSince = j.s.id, j.held(), true
	return aboutSteps(ctx, j.s.w, "read the calls of the flow", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ReadCallsResponse], error) {
		return rpc.API(e).Workers.ReadCalls(ctx, connect.NewRequest(req))
	})
}

// Path returns that of the flow.
func (j *job) Path(ctx context.Context) (*string, error) {
	res, err := j.readCalls(ctx, &heddlev1.ReadCallsRequest{Path: true})
	if err != nil {
		return nil, err
	}
	return res.Path, nil
}

// NowUs is the engine's clock.
func (j *job) NowUs() int64 { return j.read + time.Since(j.readAt).Microseconds() }

// StoreCalls stores what a round has gathered.
func (j *job) StoreCalls(ctx context.Context, round *heddlev1.Round) (*heddlev1.StoredRound, error) {
	ctx, cancel := j.lingering(ctx)
	defer cancel()
	req := &heddlev1.StoreCallsRequest{Session: j.s.id, Rounds: []*heddlev1.LeasedRound{{Lease: j.held(), Round: round}}}
	for pause := rpc.NewBackoff(); ; {
		stored, err := j.storeRound(ctx, req)
		if err != nil {
			return nil, err
		}
		why := errors.New(callerr.TrimGroupIndex(stored.GetReason()))
		switch stored.GetStatus() {
		case heddlev1.ReportStatus_REPORT_STATUS_DONE:
			return stored, nil
		case heddlev1.ReportStatus_REPORT_STATUS_STALE:
			j.Cancel(attempt.ErrLeaseLost)
			return nil, attempt.ErrLeaseLost
		case heddlev1.ReportStatus_REPORT_STATUS_INVALID:
			return nil, why
		}
		if pace.Sleep(ctx, pause.Next()) != nil {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		}
	}
}

func (j *job) storeRound(ctx context.Context, req *heddlev1.StoreCallsRequest) (*heddlev1.StoredRound, error) {
	if stored, ok := j.s.w.rounds.do(ctx, j.s, req.Rounds[0], proto.Size(req)); ok {
		return stored, nil
	}
	res, err := aboutSteps(ctx, j.s.w, "store", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.StoreCallsResponse], error) {
		return rpc.API(e).Workers.StoreCalls(ctx, connect.NewRequest(req))
	})
	if err != nil {
		return nil, err
	}
	if len(res.GetRounds()) != 1 {
		return nil, fmt.Errorf("%d answers to one round", len(res.GetRounds()))
	}
	return res.GetRounds()[0], nil
}

// StateOfNewFlow returns the state of a flow that has never run, without its mail; nil: it has to be read.
func (j *job) StateOfNewFlow() *heddlev1.FlowState {
	if !j.Lease.GetFirst() || j.read == 0 {
		return nil
	}
	return &heddlev1.FlowState{NowUs: j.read, MaxBody: j.maxBody, KeepsNotes: j.keepsNotes}
}

// KnowsFlows reports whether the job comes from an engine that runs flows. Only those tell their time with a poll.
func (j *job) KnowsFlows() bool { return j.read != 0 }

// CancelCalls cancels calls of the flow.
func (j *job) CancelCalls(ctx context.Context, nodes []int32) error {
	req := &heddlev1.CancelCallsRequest{Session: j.s.id, Lease: j.held(), Nodes: nodes}
	_, err := aboutSteps(ctx, j.s.w, "cancel", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.CancelCallsResponse], error) {
		return rpc.API(e).Workers.CancelCalls(ctx, connect.NewRequest(req))
	})
	return err
}

const (
	// cachedFrom is how many calls make it worth keeping them, and cacheBytes how much is kept in all.
	cachedFrom = 16
	cacheBytes = 32 << 20
)

type flowKey struct {
	workflow string
	node     int32
}

// knownCalls are the first calls of a flow, which do not change within its life and era.
type knownCalls struct {
	calls     []*heddlev1.Call
	life, era int32
	bytes     int
}

// goesOnIn reports whether a state that was read from the last known call on belongs to the same history.
func (k *knownCalls) goesOnIn(state *heddlev1.FlowState) bool {
	return state.GetLife() == k.life && state.GetEra() == k.era && len(state.GetCalls()) > 0 && proto.Equal(state.GetCalls()[0], k.calls[len(k.calls)-1])
}

// callCache keeps long flows from reading all their calls in every round.
type callCache struct {
	mu    sync.Mutex
	flows map[flowKey]knownCalls
	bytes int
}

func (c *callCache) take(key flowKey) knownCalls {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.flows[key]
	delete(c.flows, key)
	c.bytes -= k.bytes
	return k
}

// isFinal reports whether no round will change a call. One that another SDK has stored may still get its notes.
func isFinal(c *heddlev1.Call, keepsNotes bool) bool {
	lacksNotes := c.GetPlace() == 0 && c.GetNotes().GetArgsGaps() == nil || c.GetMessage() != 0 && c.GetNotes().GetMessageGaps() == nil
	if c.GetFilling() || keepsNotes && lacksNotes {
		return false
	}
	return c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED || c.GetOutcome() != 0 && c.GetUsed()
}

// put keeps the calls of a state that are final. known are those from before.
func (c *callCache) put(key flowKey, known knownCalls, state *heddlev1.FlowState) {
	calls := state.GetCalls()
	if len(calls) < cachedFrom {
		return
	}
	end := len(calls)
	for i, call := range slices.Backward(calls) {
		if call.GetMessage() != 0 {
			if !call.GetReplied() { // it may still get its reply
				end = i
			}
			break
		}
	}
	n := len(known.calls)
	for ; n < end && isFinal(calls[n], state.GetKeepsNotes()); n++ {
		known.bytes += 300 + proto.Size(calls[n])
	}
	if n < 2 { // the last one is read again anyway, and is only compared if there are others
		return
	}
	// A copy, which does not keep the other calls alive.
	known.calls, known.life, known.era = slices.Clone(calls[:n]), state.GetLife(), state.GetEra()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flows == nil {
		c.flows = map[flowKey]knownCalls{}
	}
	c.bytes += known.bytes - c.flows[key].bytes
	c.flows[key] = known
	for other, k := range c.flows { // in random order
		if c.bytes <= cacheBytes {
			break
		}
		delete(c.flows, other)
		c.bytes -= k.bytes
	}
}

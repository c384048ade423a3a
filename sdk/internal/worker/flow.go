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
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

var _ attempt.FlowBackend = (*job)(nil)

// ReadCalls implements attempt.FlowBackend. It only asks the engine for the calls that are not in the worker's cache.
func (j *job) ReadCalls(ctx context.Context) (*heddlev1.FlowState, error) {
	cache := &j.session.w.callCache
	key := flowKey{workflow: string(j.Lease.GetWorkflowId()), node: j.Lease.GetNode()}
	cached := cache.remove(key)
	for {
		// The last cached call is read again, because it shows whether the database still has the same history.
		from := max(len(cached.calls)-1, 0)
		state, err := j.readFrom(ctx, from)
		switch {
		case err != nil:
			return nil, err
		case state != nil && (from == 0 || cached.matches(state)):
			state.Calls = append(cached.calls[:from:from], state.Calls...)
			cache.put(key, cached, state)
			j.engineNowUs = state.GetNowUs()
			j.engineNowAt = time.Now()
			if j.codec != nil {
				return j.codec.decodeState(ctx, state)
			}
			return state, nil
		}
		cached = cachedCalls{} // the flow has changed, so read all of it
	}
}

// readFrom reads the flow's state with its calls from a place on, page by page. It returns nil if the flow has changed between two pages.
func (j *job) readFrom(ctx context.Context, from int) (*heddlev1.FlowState, error) {
	var all *heddlev1.FlowState
	for {
		page, err := j.readCallsPage(ctx, &heddlev1.ReadCallsRequest{From: int32(from + len(all.GetCalls()))})
		if err == nil && j.codec == nil {
			err = payload.CheckAllDecoded(ctx, page)
		}
		if err != nil {
			return nil, err
		}
		state := page.GetState()
		switch {
		case all == nil:
			all = state
		case state.GetWrites() != all.GetWrites() || state.GetLife() != all.GetLife():
			return nil, nil
		default:
			all.Calls = append(all.Calls, state.GetCalls()...)
			all.Mail = state.GetMail()
			all.More = state.GetMore()
			all.Stopping = state.GetStopping()
			all.Overdue = state.GetOverdue()
		}
		if !all.GetMore() {
			return all, nil
		}
	}
}

func (j *job) readCallsPage(ctx context.Context, req *heddlev1.ReadCallsRequest) (*heddlev1.ReadCallsResponse, error) {
	req.Session = j.session.id
	req.Lease = j.heldLease()
	req.KnowsSince = true
	req.KnowsErrorCodes = true
	return callWithRetries(ctx, j.session.w, "read the calls of the flow", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ReadCallsResponse], error) {
		return rpc.API(e).Workers.ReadCalls(ctx, connect.NewRequest(req))
	})
}

// Path implements attempt.FlowBackend.
func (j *job) Path(ctx context.Context) (*string, error) {
	res, err := j.readCallsPage(ctx, &heddlev1.ReadCallsRequest{Path: true})
	if err != nil {
		return nil, err
	}
	return res.Path, nil
}

// NowUs estimates the engine's time: the last one that it has sent, plus what has passed here since.
func (j *job) NowUs() int64 { return j.engineNowUs + time.Since(j.engineNowAt).Microseconds() }

// StoreCalls implements attempt.FlowBackend.
func (j *job) StoreCalls(ctx context.Context, round *heddlev1.Round) (*heddlev1.StoredRound, error) {
	ctx, cancel := j.lingeringContext(ctx)
	defer cancel()
	if j.codec != nil {
		encoded, err := j.codec.encodeRound(ctx, round)
		if err != nil {
			return nil, err
		}
		round = encoded
	}
	req := &heddlev1.StoreCallsRequest{Session: j.session.id, Rounds: []*heddlev1.LeasedRound{{Lease: j.heldLease(), Round: round}}}
	for backoff := rpc.NewBackoff(); ; {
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
		if pace.Sleep(ctx, backoff.Next()) != nil {
			return nil, fmt.Errorf("%w: %w", context.Cause(ctx), why)
		}
	}
}

// storeRound sends one round: together with those of other flows if that works, and otherwise by itself.
func (j *job) storeRound(ctx context.Context, req *heddlev1.StoreCallsRequest) (*heddlev1.StoredRound, error) {
	if stored, ok := j.session.w.roundSender.submit(ctx, j.session, req.Rounds[0], proto.Size(req)); ok {
		return stored, nil
	}
	res, err := callWithRetries(ctx, j.session.w, "store", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.StoreCallsResponse], error) {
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

// StateOfNewFlow returns the state of a flow that has never run, made from the response to the poll. It lacks
// the mail. For other flows it returns nil, and their state has to be read.
func (j *job) StateOfNewFlow() *heddlev1.FlowState {
	if !j.Lease.GetFirst() || j.engineNowUs == 0 {
		return nil
	}
	return &heddlev1.FlowState{NowUs: j.engineNowUs, MaxBody: j.maxBody, KeepsNotes: j.keepsNotes, Together: j.together}
}

// KnowsFlows reports whether the job comes from an engine that runs flows. Only those send their time in the response to a poll.
func (j *job) KnowsFlows() bool { return j.engineNowUs != 0 }

// CancelCalls implements attempt.FlowBackend.
func (j *job) CancelCalls(ctx context.Context, nodes []int32) error {
	req := &heddlev1.CancelCallsRequest{Session: j.session.id, Lease: j.heldLease(), Nodes: nodes}
	_, err := callWithRetries(ctx, j.session.w, "cancel", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.CancelCallsResponse], error) {
		return rpc.API(e).Workers.CancelCalls(ctx, connect.NewRequest(req))
	})
	return err
}

const (
	// minCallsToCache is how many calls a flow needs before caching them pays.
	minCallsToCache = 16
	// maxCacheBytes bounds the cache of a worker, and bytesPerCachedCall estimates the memory of a call beyond its encoded size.
	maxCacheBytes      = 32 << 20
	bytesPerCachedCall = 300
)

type flowKey struct {
	workflow string
	node     int32
}

// cachedCalls are the first calls of a flow, which do not change within its life and era.
type cachedCalls struct {
	calls     []*heddlev1.Call
	life, era int32
	bytes     int
}

// matches reports whether a state that was read from the last cached call on belongs to the same history as the cached calls.
func (k *cachedCalls) matches(state *heddlev1.FlowState) bool {
	return state.GetLife() == k.life && state.GetEra() == k.era && len(state.GetCalls()) > 0 && proto.Equal(state.GetCalls()[0], k.calls[len(k.calls)-1])
}

// callCache keeps long flows from reading all their calls in every round.
type callCache struct {
	mu    sync.Mutex
	flows map[flowKey]cachedCalls
	bytes int
}

// remove takes the calls of a flow out of the cache, and returns them.
func (c *callCache) remove(key flowKey) cachedCalls {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.flows[key]
	delete(c.flows, key)
	c.bytes -= k.bytes
	return k
}

// isFinal reports whether no round will change a call. A call that another SDK has stored may still get its notes.
func isFinal(c *heddlev1.Call, keepsNotes bool) bool {
	lacksArgsGaps := c.GetPlace() == 0 && c.GetNotes().GetArgsGaps() == nil
	lacksMessageGaps := c.GetMessage() != 0 && c.GetNotes().GetMessageGaps() == nil
	mayGetReply := c.GetNotes().GetStaysOpen() && !c.GetReplied()
	if c.GetFilling() || mayGetReply || (keepsNotes && (lacksArgsGaps || lacksMessageGaps)) {
		return false
	}
	// A retry can run a failed call again, unless it is marked as used.
	return c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED || (c.GetOutcome() != 0 && c.GetUsed())
}

// put caches the calls of a state up to the first one that may still change. cached are those that were cached
// before. If the cache is then too large, it evicts flows at random.
func (c *callCache) put(key flowKey, cached cachedCalls, state *heddlev1.FlowState) {
	calls := state.GetCalls()
	if len(calls) < minCallsToCache {
		return
	}
	end := len(calls)
	for i, call := range slices.Backward(calls) {
		if call.GetMessage() != 0 {
			if !call.GetReplied() { // the last message may still get its reply
				end = i
			}
			break
		}
	}
	n := len(cached.calls)
	for ; n < end && isFinal(calls[n], state.GetKeepsNotes()); n++ {
		cached.bytes += bytesPerCachedCall + proto.Size(calls[n])
	}
	if n < 2 { // the last cached call is read again anyway, so a single one would save nothing
		return
	}
	cached.calls = slices.Clone(calls[:n]) // a subslice would keep the other calls in memory
	cached.life = state.GetLife()
	cached.era = state.GetEra()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flows == nil {
		c.flows = map[flowKey]cachedCalls{}
	}
	c.bytes += cached.bytes - c.flows[key].bytes
	c.flows[key] = cached
	for other, k := range c.flows { // in random order
		if c.bytes <= maxCacheBytes {
			break
		}
		delete(c.flows, other)
		c.bytes -= k.bytes
	}
}

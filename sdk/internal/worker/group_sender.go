package worker

import (
	"context"
	"runtime"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/group"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// groupSender sends what several handlers store or read at the same time in one request. What arrives while a request is under way goes
// with the next one. It tries each request once: a handler that gets no response sends its item by itself, with retries.
type groupSender[Req, Res any] struct {
	// send makes the request. It returns a response for each item, or an error.
	send func(ctx context.Context, e *rpc.Engine, session uint64, items []Req) ([]Res, error)

	queue group.Queue[*groupItem[Req, Res]]
}

// groupItem is what one handler has submitted. response and hasResponse are valid once done is closed.
type groupItem[Req, Res any] struct {
	session     uint64
	size        int
	request     Req
	response    Res
	hasResponse bool
	done        chan struct{}
}

// Size implements group.Item.
func (item *groupItem[Req, Res]) Size() int { return item.size }

// submit sends an item of about size bytes, and waits for its response. ok is false if there is none, or if the item is too large for a group.
func (g *groupSender[Req, Res]) submit(ctx context.Context, s *session, request Req, size int) (response Res, ok bool) {
	if size > maxRequestBytes/4 {
		return response, false
	}
	item := &groupItem[Req, Res]{session: s.id, size: size, request: request, done: make(chan struct{})}
	if g.queue.Add(item) {
		go g.sendLoop(s.w)
	}
	select {
	case <-item.done:
		return item.response, item.hasResponse
	case <-ctx.Done():
		return response, false
	}
}

// sendLoop sends group after group, until no item is pending.
func (g *groupSender[Req, Res]) sendLoop(w *worker) {
	pace.GrowStack()
	g.yieldWhileItemsArrive()
	g.queue.Drain(g.groupLen, func(items []*groupItem[Req, Res]) {
		g.sendGroup(w, items)
		g.yieldWhileItemsArrive()
	})
}

// yieldWhileItemsArrive lets the handlers that the last response has released add their next items, so that they share a request.
func (g *groupSender[Req, Res]) yieldWhileItemsArrive() {
	before, pending := -1, g.queue.Len()
	for pending > before && before < MaxReportsPerRequest {
		before = pending
		runtime.Gosched()
		pending = g.queue.Len()
	}
}

// groupLen returns how many of the pending items fit into one request. They must all be of one session.
func (*groupSender[Req, Res]) groupLen(pending []*groupItem[Req, Res]) int {
	n, bytes := 0, 0
	for ; n < min(len(pending), MaxReportsPerRequest) && pending[n].session == pending[0].session; n++ {
		bytes += pending[n].size
		if bytes > maxRequestBytes {
			break
		}
	}
	return n
}

// sendGroup makes one request, and releases the handlers of its items.
func (g *groupSender[Req, Res]) sendGroup(w *worker, items []*groupItem[Req, Res]) {
	requests := make([]Req, len(items))
	for i, item := range items {
		requests[i] = item.request
	}
	ctx, cancel := context.WithTimeout(w.requestCtx, storeTimeout)
	// If this engine hangs, give up the request as soon as a heartbeat has reached another one.
	stopWatching := context.AfterFunc(w.untilReconnected(), cancel)
	responses, err := g.send(ctx, w.currentEngine(), items[0].session, requests)
	stopWatching()
	cancel()
	for i, item := range items {
		item.hasResponse = err == nil && len(responses) == len(items)
		if item.hasResponse {
			item.response = responses[i]
		}
		close(item.done)
	}
}

// sendSteps stores steps, and splits the response into one for each of them.
func sendSteps(ctx context.Context, e *rpc.Engine, session uint64, steps []*heddlev1.StepResult) ([]*heddlev1.StoreStepsResponse, error) {
	res, err := rpc.API(e).Workers.StoreSteps(ctx, connect.NewRequest(&heddlev1.StoreStepsRequest{Session: session, Steps: steps}))
	if err != nil {
		return nil, err
	}
	statuses := res.Msg.GetStatuses()
	each := make([]*heddlev1.StoreStepsResponse, len(statuses))
	for i := range each {
		each[i] = &heddlev1.StoreStepsResponse{Statuses: statuses[i : i+1]}
	}
	for _, r := range res.Msg.GetReasons() {
		if i := int(r.GetReport()); i >= 0 && i < len(each) {
			each[i].Reasons = append(each[i].Reasons, r)
		}
	}
	for _, earlier := range res.Msg.GetEarlier() {
		if i := int(earlier.GetStep()); i >= 0 && i < len(each) {
			each[i].Earlier = append(each[i].Earlier, earlier)
		}
	}
	return each, nil
}

func sendRounds(ctx context.Context, e *rpc.Engine, session uint64, rounds []*heddlev1.LeasedRound) ([]*heddlev1.StoredRound, error) {
	res, err := rpc.API(e).Workers.StoreCalls(ctx, connect.NewRequest(&heddlev1.StoreCallsRequest{Session: session, Rounds: rounds}))
	if err != nil {
		return nil, err
	}
	return res.Msg.GetRounds(), nil
}

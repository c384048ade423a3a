package worker

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

const (
	// minCallsToCache is 2, because the last cached call is read again anyway.
	minCallsToCache = 2
	// maxCacheBytes bounds the cache of a worker, and bytesPerCachedCall estimates the memory of a call beyond its encoded size.
	maxCacheBytes      = 32 << 20
	bytesPerCachedCall = 300
)

// cachedCalls are the calls of a flow that do not change within its life and era.
type cachedCalls struct {
	// calls goes by place, and has nil for a call that may still change. The last one is not nil.
	calls             []*heddlev1.Call
	rejected, unbound []int32 // as in FlowState
	life, era, writes int32
	bytes             int
}

func (k *cachedCalls) has(place int32) bool {
	return int(place) < len(k.calls) && k.calls[place] != nil
}

// placesToRead returns the places of the gaps, and that of the last call. This one is read again, because
// it shows whether the database still has the same history.
func (k *cachedCalls) placesToRead() []int32 {
	var places []int32
	for place, call := range k.calls {
		if call == nil {
			places = append(places, int32(place))
		}
	}
	return append(places, int32(max(len(k.calls)-1, 0)))
}

// complete adds the cached calls to a state that was read at placesToRead. It returns false if they belong to another history.
func (k *cachedCalls) complete(state *heddlev1.FlowState) bool {
	if len(k.calls) == 0 {
		return true
	}
	if state.GetLife() != k.life || state.GetEra() != k.era || state.GetWrites() < k.writes || len(state.GetCalls()) == 0 {
		return false
	}
	last := len(k.calls) - 1
	all := make([]*heddlev1.Call, state.Calls[len(state.Calls)-1].GetPlace()+1)
	copy(all, k.calls[:last])
	for _, call := range state.GetCalls() {
		all[call.GetPlace()] = call
	}
	if len(all) <= last || slices.Contains(all, nil) || !proto.Equal(all[last], k.calls[last]) {
		return false
	}
	state.Calls = all
	state.Rejected = unitePlaces(k.rejected, state.GetRejected())
	state.Unbound = unitePlaces(k.unbound, state.GetUnbound())
	return true
}

// unitePlaces returns the places of both lists in rising order, each once.
func unitePlaces(a, b []int32) []int32 {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// extendedBy returns what can be cached of a complete state of the same history.
func (k *cachedCalls) extendedBy(state *heddlev1.FlowState) cachedCalls {
	next := cachedCalls{life: state.GetLife(), era: state.GetEra(), writes: state.GetWrites(), bytes: k.bytes}
	// The function may make a late call before calls with lower places, so late calls and others each have a last message.
	var hasLaterMessage, hasLaterLateMessage bool
	firstRead := int(k.placesToRead()[0]) // the calls before it are cached already
	for place, call := range slices.Backward(state.GetCalls()) {
		if place < firstRead {
			copy(next.calls, k.calls[:place+1])
			break
		}
		mayGetReply := false
		if call.GetMessage() != 0 {
			hasLater := &hasLaterMessage
			if call.GetNotes().GetLate() {
				hasLater = &hasLaterLateMessage
			}
			mayGetReply = !call.GetReplied() && !*hasLater
			*hasLater = true
		}
		if !k.has(int32(place)) {
			if mayGetReply || !isFinal(call) {
				continue
			}
			next.bytes += bytesPerCachedCall + proto.Size(call)
		}
		if next.calls == nil {
			next.calls = make([]*heddlev1.Call, place+1)
		}
		next.calls[place] = call
	}
	isGap := func(place int32) bool { return !next.has(place) }
	next.rejected = slices.DeleteFunc(slices.Clone(state.GetRejected()), isGap)
	next.unbound = slices.DeleteFunc(slices.Clone(state.GetUnbound()), isGap)
	return next
}

// callCache keeps flows from reading all their calls in every round.
type callCache struct {
	mu    sync.Mutex
	flows map[round.FlowKey]cachedCalls
	bytes int
}

// remove takes the calls of a flow out of the cache, and returns them.
func (c *callCache) remove(key round.FlowKey) cachedCalls {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.flows[key]
	delete(c.flows, key)
	c.bytes -= k.bytes
	return k
}

// placesToRead returns the places that the next round of a flow will read, unless the cache drops the flow before.
func (c *callCache) placesToRead(key round.FlowKey) []int32 {
	c.mu.Lock()
	cached := c.flows[key]
	c.mu.Unlock()
	return cached.placesToRead()
}

// removeIfChanged takes a flow out of the cache if a write changes one of its cached calls after all. That is rare:
// for example, the function may find ErrTimeout in an old error.
func (c *callCache) removeIfChanged(lease *heddlev1.Lease, written []*heddlev1.Call) {
	if len(written) == 0 {
		return
	}
	key := round.KeyOf(lease)
	c.mu.Lock()
	cached := c.flows[key]
	c.mu.Unlock()
	if slices.ContainsFunc(written, func(call *heddlev1.Call) bool { return cached.has(call.GetPlace()) }) {
		c.remove(key)
	}
}

// isFinal reports whether no round is expected to change a call. A call that another SDK has stored may still get its notes.
func isFinal(c *heddlev1.Call) bool {
	lacksArgsGaps := c.GetPlace() == 0 && c.GetNotes().GetArgsGaps() == nil
	lacksMessageGaps := c.GetMessage() != 0 && c.GetNotes().GetMessageGaps() == nil
	mayGetReply := c.GetNotes().GetStaysOpen() && !c.GetReplied()
	if c.GetFilling() || mayGetReply || lacksArgsGaps || lacksMessageGaps {
		return false
	}
	// A retry can run a failed call again, unless it is marked as used.
	return c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED || (c.GetOutcome() != 0 && c.GetUsed())
}

// put caches the calls of a state that can no longer change. cached are those that were cached
// before. If the cache is then too large, it evicts flows at random.
func (c *callCache) put(key round.FlowKey, cached cachedCalls, state *heddlev1.FlowState) {
	if len(state.GetCalls()) < minCallsToCache {
		return
	}
	cached = cached.extendedBy(state)
	if len(cached.calls) < minCallsToCache {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.flows == nil {
		c.flows = map[round.FlowKey]cachedCalls{}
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

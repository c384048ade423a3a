package round

import (
	"container/list"
	"context"
	"sync"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// FlowKey identifies a flow among those of a worker.
type FlowKey struct {
	workflow string
	node     int32
}

// KeyOf returns the key of a leased flow.
func KeyOf(lease *heddlev1.Lease) FlowKey {
	return FlowKey{workflow: string(lease.GetWorkflowId()), node: lease.GetNode()}
}

// Residents holds the functions that are waiting for the next round of their flows. It is safe for concurrent use.
// To drop a function means to end its goroutine, which runs its deferred functions.
type Residents struct {
	// MaxBytes bounds their estimated memory. Beyond it, those that have waited longest are dropped.
	MaxBytes int
	// MaxIdle is how long one may wait. For both fields, zero means no bound.
	MaxIdle time.Duration

	mu       sync.Mutex
	byFlow   map[FlowKey]*resident
	byAge    list.List // of *resident, the oldest first
	bytes    int
	isClosed bool
}

// resident is one wait of a function.
type resident struct {
	flow      FlowKey
	round     *Round
	bytes     int
	inByAge   *list.Element
	idleTimer *time.Timer // nil without MaxIdle
}

// put adds a waiting function. The caller must no longer use its round.
func (s *Residents) put(flow FlowKey, r *Round, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed || s.MaxBytes > 0 && bytes > s.MaxBytes {
		r.drop()
		return
	}
	if other := s.byFlow[flow]; other != nil {
		s.remove(other).drop()
	}
	for s.MaxBytes > 0 && s.bytes+bytes > s.MaxBytes {
		s.remove(s.byAge.Front().Value.(*resident)).drop()
	}
	if s.byFlow == nil {
		s.byFlow = map[FlowKey]*resident{}
	}
	added := &resident{flow: flow, round: r, bytes: bytes}
	added.inByAge = s.byAge.PushBack(added)
	s.byFlow[flow] = added
	s.bytes += bytes
	if s.MaxIdle > 0 {
		added.idleTimer = time.AfterFunc(s.MaxIdle, func() { s.dropIdle(added) })
	}
}

func (s *Residents) dropIdle(idle *resident) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byFlow[idle.flow] == idle { // a round may have taken it since the timer fired
		s.remove(idle).drop()
	}
}

// takeFunction removes the function of a flow, and returns its round, or nil. The caller has to resume or drop it.
func (s *Residents) takeFunction(flow FlowKey) *Round {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := s.byFlow[flow]; found != nil {
		return s.remove(found)
	}
	return nil
}

// remove takes back what put has done. The caller holds s.mu.
func (s *Residents) remove(waiting *resident) *Round {
	delete(s.byFlow, waiting.flow)
	s.byAge.Remove(waiting.inByAge)
	s.bytes -= waiting.bytes
	if waiting.idleTimer != nil {
		waiting.idleTimer.Stop()
	}
	return waiting.round
}

// Len returns how many functions are waiting.
func (s *Residents) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byFlow)
}

// Drop drops the function of a leased flow, if there is one. It does not wait for its deferred functions.
func (s *Residents) Drop(lease *heddlev1.Lease) {
	if r := s.takeFunction(KeyOf(lease)); r != nil {
		r.drop()
	}
}

// DropAll drops one function after the other. Until ctx ends, it waits for the deferred functions of each.
func (s *Residents) DropAll(ctx context.Context) {
	var rounds []*Round
	s.mu.Lock()
	for s.byAge.Len() > 0 {
		rounds = append(rounds, s.remove(s.byAge.Front().Value.(*resident)))
	}
	s.mu.Unlock()
	for _, r := range rounds {
		r.dropAndWait(ctx)
	}
}

// Close is DropAll, and also drops the functions that come to wait later.
func (s *Residents) Close(ctx context.Context) {
	s.mu.Lock()
	s.isClosed = true
	s.mu.Unlock()
	s.DropAll(ctx)
}

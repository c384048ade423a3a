package sdkotel

import (
	"sync"

	"go.opentelemetry.io/otel/trace"
)

// generation is how many other traces have to get a span before a size may be forgotten.
const generation = 8192

// sizes counts the spans that were added to recent traces. The zero value is ready.
type sizes struct {
	mu          sync.Mutex
	now, before map[trace.TraceID]int
}

// add counts a span, and returns how many the trace has with it.
func (s *sizes) add(id trace.TraceID) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, ok := s.now[id]
	if !ok {
		n = s.before[id]
		if s.now == nil || len(s.now) >= generation {
			s.now, s.before = map[trace.TraceID]int{}, s.now
		}
	}
	s.now[id] = n + 1
	return n + 1
}

// of returns how many spans were counted for a trace.
func (s *sizes) of(id trace.TraceID) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.now[id], s.before[id])
}

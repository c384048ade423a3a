package attempt

import (
	"context"
	"sync"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// GraphFunc returns the nodes that a handler has added with Then, or nil if there are none.
// Its error decides how the attempt ends, like that of a handler.
type GraphFunc func(ctx context.Context) (*heddlev1.Graph, error)

// thenState is what a handler adds with Then. All goroutines of the handler may use it.
type thenState struct {
	mu           sync.Mutex
	group        any // a *heddle.Group; this package cannot import that type
	graph        GraphFunc
	hasSucceeded bool // the handler has returned nil
}

// ThenGroup returns the group to which the handler adds nodes. The first call gets it from create.
// isLate is true if the handler has already returned nil.
func (a *Attempt) ThenGroup(create func() (any, GraphFunc)) (group any, isLate bool) {
	a.then.mu.Lock()
	defer a.then.mu.Unlock()
	if a.then.group == nil {
		a.then.group, a.then.graph = create()
	}
	return a.then.group, a.then.hasSucceeded
}

// ContinueWith sets the nodes that are added when the job succeeds, for a handler that has encoded them itself.
func (a *Attempt) ContinueWith(graph *heddlev1.Graph) {
	a.then.mu.Lock()
	defer a.then.mu.Unlock()
	a.then.graph = func(context.Context) (*heddlev1.Graph, error) { return graph, nil }
}

func (s *thenState) isUsed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.graph != nil
}

// finish records that the handler has returned nil. It returns nil if the handler has not used Then.
func (s *thenState) finish() GraphFunc {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasSucceeded = true
	return s.graph
}

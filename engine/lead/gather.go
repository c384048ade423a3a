package lead

import (
	"slices"
	"sync"

	"github.com/heddle-io/heddle/engine/pg"
)

// One transaction takes so many of the things that gather, with about so many bytes.
const (
	groupCount = 1000
	groupBytes = 8 << 20
)

// sharedWriter collects what callers send while a group commits. Whoever finds nobody writing starts a goroutine
// that writes group after group, and ends when none is left. Callers wait for their answers.
type sharedWriter[Q, A any] struct {
	mu      sync.Mutex
	pending []*groupMember[Q, A]
	writing bool
}

type groupMember[Q, A any] struct {
	asked  Q
	size   int
	answer A
	err    error
	done   chan struct{}
}

// write writes one thing with whatever others there are. All callers pass the same write, which answers for each thing.
func (q *sharedWriter[Q, A]) write(asked Q, size int, write func([]Q) ([]A, error)) (A, error) {
	mine := &groupMember[Q, A]{asked: asked, size: size, done: make(chan struct{})}
	q.mu.Lock()
	q.pending = append(q.pending, mine)
	if !q.writing {
		q.writing = true
		go func() {
			for group := q.take(); len(group) > 0; group = q.take() {
				writeGroup(group, write)
			}
		}()
	}
	q.mu.Unlock()
	<-mine.done
	return mine.answer, mine.err
}

func (q *sharedWriter[Q, A]) take() []*groupMember[Q, A] {
	q.mu.Lock()
	defer q.mu.Unlock()
	n, bytes := 0, 0
	for ; n < min(len(q.pending), groupCount) && bytes < groupBytes; n++ {
		bytes += q.pending[n].size
	}
	group := q.pending[:n:n]
	q.pending, q.writing = slices.Clone(q.pending[n:]), n > 0
	return group
}

// writeGroup writes a group and answers it. If one of them is at fault, halves find it.
func writeGroup[Q, A any](group []*groupMember[Q, A], write func([]Q) ([]A, error)) {
	asked := make([]Q, len(group))
	for i, g := range group {
		asked[i] = g.asked
	}
	out, err := write(asked)
	if len(group) > 1 && pg.CausedByData(err) {
		writeGroup(group[:len(group)/2], write)
		writeGroup(group[len(group)/2:], write)
		return
	}
	for i, g := range group {
		g.err = err
		if err == nil {
			g.answer = out[i]
		}
		close(g.done)
	}
}

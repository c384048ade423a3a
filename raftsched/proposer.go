package raftsched

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// proposer appends entries to the Raft log, and delivers their results in the same order. It has three
// goroutines: one proposes, one waits for the results, and one watches for a stall. It belongs to a reign.
type proposer struct {
	raft         *raft.Raft
	indexAtStart uint64 // the last index of the log when the reign began
	// onOutcome is called for every entry, with nil if it was committed.
	onOutcome func(error)
	// raftFailed is closed when the node has stopped Raft after a failure. Raft may then never deliver the
	// outstanding results.
	raftFailed chan struct{}

	mu     sync.Mutex
	queue  []proposal
	closed bool
	wake   chan struct{}

	proposed, completed atomic.Uint64 // numbers of entries
	ended               chan struct{} // closed after close, when the last entry has its result

	wg sync.WaitGroup
}

// proposal is an encoded entry on its way through the proposer.
type proposal struct {
	data []byte
	// done gets the result. It runs on the goroutine that waits for all results, so it must not block.
	done func(*fsm.Result, error)
	raft.ApplyFuture
}

func newProposer(n *Node) *proposer {
	p := &proposer{raft: n.raft, indexAtStart: n.raft.LastIndex(), onOutcome: n.recordCommitResult, raftFailed: n.failed, wake: make(chan struct{}, 1), ended: make(chan struct{})}
	waiting := make(chan proposal, 64)
	p.wg.Go(func() {
		defer close(waiting)
		p.run(waiting)
	})
	p.wg.Go(func() {
		defer close(p.ended)
		for w := range waiting {
			p.await(w)
		}
	})
	p.wg.Go(func() { p.watchForStall(n) })
	return p
}

// propose queues an entry. It never blocks, and encodes c at once, so the caller may use its memory again.
// After close, done gets ErrNotLeader at once.
func (p *proposer) propose(c fsm.Command, done func(*fsm.Result, error)) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		done(nil, ErrNotLeader)
		return
	}
	p.queue = append(p.queue, proposal{data: c.Append(nil), done: done})
	p.mu.Unlock()
	pace.Wake(p.wake)
}

// close refuses further entries, and waits until the queued ones have their results.
func (p *proposer) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	pace.Wake(p.wake)
	p.wg.Wait()
}

// run hands the queued entries to Raft, and passes them on to the goroutine that waits for their results.
func (p *proposer) run(waiting chan<- proposal) {
	for range p.wake {
		p.mu.Lock()
		queue, closed := p.queue, p.closed
		p.queue = nil
		p.mu.Unlock()
		for _, w := range queue {
			p.proposed.Add(1)
			w.ApplyFuture = p.raft.Apply(w.data, 0)
			waiting <- w
		}
		if closed {
			return
		}
	}
}

// await waits for the result of one entry, and calls its done.
func (p *proposer) await(w proposal) {
	err := awaitFuture(w.ApplyFuture, p.raftFailed)
	p.completed.Add(1)
	p.onOutcome(err)
	if err != nil {
		w.done(nil, fmt.Errorf("commit: %w", err))
		return
	}
	switch v := w.Response().(type) {
	case *fsm.Result:
		w.done(v, nil)
	case error:
		w.done(nil, v)
	}
}

package raftsched

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// replicatedState is the replicated state under a lock, as hashicorp/raft drives it.
// Raft's own goroutine is its only writer.
type replicatedState struct {
	mu  sync.RWMutex
	fsm *fsm.State
	// onHalt is told once that this node cannot follow the log any further.
	onHalt func(error)
	// running: Raft has started; before, Restore's error is the start's.
	running atomic.Bool
	// onMembersChanged is told when members or the cluster's id may have changed.
	onMembersChanged func()
	// onApplied, if set, is told of every entry, with the state locked: for tests.
	onApplied func(index uint64, s *fsm.State)
}

// Apply answers with an *fsm.Result, or the error that halted the state.
func (r *replicatedState) Apply(l *raft.Log) any {
	r.mu.Lock()
	res, err := r.fsm.Apply(l.Index, l.Data)
	if r.onApplied != nil && err == nil {
		r.onApplied(l.Index, r.fsm)
	}
	r.mu.Unlock()
	if err != nil {
		r.onHalt(err)
		return err
	}
	if res.Members {
		r.onMembersChanged()
	}
	return res
}

func (r *replicatedState) Snapshot() (raft.FSMSnapshot, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, err := r.fsm.Snapshot()
	if err != nil {
		return nil, err
	}
	return snapshot{s}, nil
}

func (r *replicatedState) Restore(from io.ReadCloser) error {
	defer from.Close()
	r.mu.Lock()
	err := r.fsm.Restore(from)
	r.mu.Unlock()
	if err != nil {
		if r.running.Load() {
			r.onHalt(err)
		}
		return err
	}
	r.onMembersChanged()
	return nil
}

// read runs f with the state locked for reading; f must be short.
func (r *replicatedState) read(f func(*fsm.State)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	f(r.fsm)
}

type snapshot struct{ *fsm.Snapshot }

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.WriteTo(sink); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (s snapshot) Release() {}

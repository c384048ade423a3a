package raftsched

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// replicatedState guards the fsm.State with a lock, and implements raft.FSM for it. Only Raft's goroutine
// writes to it.
type replicatedState struct {
	mu  sync.RWMutex
	fsm *fsm.State
	// onHalt is called when this node cannot follow the log any further.
	onHalt func(error)
	// running is set once Raft has started. Until then, an error of Restore makes the start fail, and onHalt
	// is not called.
	running atomic.Bool
	// onMembersChanged is called when the members or the id of the cluster may have changed.
	onMembersChanged func()
	// onApplied is for tests. If it is set, it is called for every entry while the state is locked.
	onApplied func(index uint64, s *fsm.State)
}

// Apply implements raft.FSM. It returns an *fsm.Result, or the error that has halted the state.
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

// Snapshot implements raft.FSM.
func (r *replicatedState) Snapshot() (raft.FSMSnapshot, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s, err := r.fsm.Snapshot()
	if err != nil {
		return nil, err
	}
	return snapshot{s}, nil
}

// Restore implements raft.FSM.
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

// read calls f with the state locked for reading. f must be quick, because no entry is applied meanwhile.
func (r *replicatedState) read(f func(*fsm.State)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	f(r.fsm)
}

// snapshot implements raft.FSMSnapshot.
type snapshot struct{ *fsm.Snapshot }

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.WriteTo(sink); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (s snapshot) Release() {}

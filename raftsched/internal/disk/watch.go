package disk

import (
	"fmt"
	"runtime"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Watch is told how the disk does while Raft runs.
type Watch struct {
	// Writes tracks the writes of entries, terms and votes.
	Writes *Writes
	// Term: the term has risen.
	Term func()
	// Stored: entries or votes were stored, or could not be.
	Stored func(error)
	// Broken: Raft cannot go on.
	Broken func(error)
}

// Writes tracks the writes in progress. It is safe for concurrent use.
type Writes struct{ started, finished atomic.Uint64 }

// Pending returns 0 if no write is in progress. Otherwise it returns a number that changes when a write finishes.
func (w *Writes) Pending() uint64 {
	finished := w.finished.Load()
	if w.started.Load() == finished {
		return 0
	}
	return finished + 1
}

func (w *Writes) track(write func() error) error {
	w.started.Add(1)
	defer w.finished.Add(1)
	return write()
}

// WatchedLog tells of all entries, Raft's own at the start of a term among
// them: a node whose disk is full when it starts proposes nothing itself.
type WatchedLog struct {
	raft.LogStore
	Watch Watch
}

var _ raft.MonotonicLogStore = WatchedLog{}

func (l WatchedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l WatchedLog) StoreLogs(entries []*raft.Log) error {
	err := l.Watch.Writes.track(func() error { return l.LogStore.StoreLogs(entries) })
	l.Watch.Stored(err)
	return err
}

// IsMonotonic implements raft.MonotonicLogStore.
func (l WatchedLog) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// WatchedTerm keeps the term and the vote.
type WatchedTerm struct {
	raft.StableStore
	Watch Watch
}

func (s WatchedTerm) Set(key, value []byte) error {
	err := s.Watch.Writes.track(func() error { return s.StableStore.Set(key, value) })
	if err != nil {
		s.Watch.Stored(err)
	}
	return err
}

// SetUint64 does not return when the term cannot be saved: Raft would panic,
// and a library does not end its host. The node stops, and Raft's main
// goroutine ends with its defers run. It is the only one that raises the term;
// who starts Raft saves the term that is there, which needs no write.
func (s WatchedTerm) SetUint64(key []byte, value uint64) error {
	if string(key) == CurrentTerm {
		if saved, err := s.StableStore.GetUint64(key); err == nil && saved == value {
			return nil
		}
	}
	err := s.Watch.Writes.track(func() error { return s.StableStore.SetUint64(key, value) })
	if err == nil {
		if string(key) == CurrentTerm {
			s.Watch.Term()
		}
		return nil
	}
	if string(key) == CurrentTerm {
		s.Watch.Broken(fmt.Errorf("save the term: %w", err))
		runtime.Goexit()
	}
	s.Watch.Stored(err)
	return err
}

// CurrentTerm is the key under which Raft keeps its term.
const CurrentTerm = "CurrentTerm"

package heddle

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// builder is what all groups of one graph share.
//
// Several goroutines may change a graph, each while it holds mu. An encoder reads the graph without mu, because it waits
// for the network. Instead, it freezes the graph, which then refuses changes.
type builder struct {
	// allowsExisting is true if the graph is added to a workflow, so that its nodes can have parents from Existing.
	allowsExisting bool
	runAt          time.Time // no job starts before this time
	// headers are given to all jobs. A job's own headers win.
	headers map[string]string
	// wasSubmitted is true once the graph has become a run.
	wasSubmitted atomic.Bool

	mu        sync.Mutex // guards the fields below, and the graph's groups and nodes
	nodes     []*Node    // in the order of their creation
	sequences []*sequence
	errs      []error // the mistakes so far, which Submit returns
	// iteratorErr is the first error that an iterator has yielded. Unlike a mistake, it may not recur.
	iteratorErr error
	// checkMayAdd returns an error if no node may be added right now, as inside a step. It may be nil.
	checkMayAdd func() error

	readers             int  // the calls of whileFrozen that are in progress
	wasChangedWhileRead bool // a change was refused during one of them
	isClosed            bool
	warnOfLateChange    func() // nil unless the graph is closed and has not warned yet
}

// lockForChange locks the graph, unless it is frozen or closed. In that case, it notes the mistake and returns false.
func (b *builder) lockForChange() bool {
	b.mu.Lock()
	if b.readers == 0 && !b.isClosed {
		return true
	}
	var warn func()
	if b.readers > 0 {
		b.wasChangedWhileRead = true
	} else {
		warn = b.warnOfLateChange
		b.warnOfLateChange = nil
	}
	b.mu.Unlock()
	if warn != nil {
		warn()
	}
	return false
}

// lockForAdd returns the group to add to, with its builder locked. If the graph refuses changes, that is a group which
// nobody reads, so that the caller still gets a usable node.
func (g *Group) lockForAdd() *Group {
	if !g.builder.lockForChange() {
		g = &Group{builder: &builder{}}
		g.builder.mu.Lock()
	}
	if g.builder.checkMayAdd != nil && len(g.builder.errs) == 0 {
		g.builder.addError(g, g.builder.checkMayAdd())
	}
	return g
}

// change calls apply while the graph is locked, unless the graph refuses changes.
func (b *builder) change(apply func()) {
	if b.lockForChange() {
		defer b.mu.Unlock()
		apply()
	}
}

var errChangedWhileRead = errors.New("the graph was changed while it was being sent, so jobs would be missing; wait for the goroutines that add jobs")

// whileFrozen calls read, and refuses changes meanwhile. It returns an error if the graph lacks such a change.
func (b *builder) whileFrozen(read func() error) (err error) {
	b.mu.Lock()
	b.readers++
	b.mu.Unlock()
	defer func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.readers--
		if err == nil && b.wasChangedWhileRead {
			err = invalid(errChangedWhileRead)
		}
	}()
	return read()
}

// close refuses all further changes to a graph that is read only once, and logs a warning at the first. c may be nil.
func (b *builder) close(ctx context.Context, c *Client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isClosed {
		return
	}
	b.isClosed = true
	b.warnOfLateChange = func() {
		loggerFor(ctx, c).Warn("jobs were not added, because the handler or callback that adds them had already returned; " +
			"wait for the goroutines that add jobs")
	}
}

// addError records a mistake with its location. It does nothing if err is nil.
func (b *builder) addError(where interface{ location() string }, err error) {
	if err != nil {
		b.errs = append(b.errs, withLocation(where.location(), err))
	}
}

// size returns how many nodes have been added, including the jobs of sequences, and how many sequences.
func (b *builder) size() (nodes, sequences int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	nodes = len(b.nodes)
	for _, s := range b.sequences {
		nodes += s.jobs
	}
	return nodes, len(b.sequences)
}

// hasCleanup reports whether the graph has a cleanup node.
func (b *builder) hasCleanup() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.nodes, func(n *Node) bool { return n.cleanup })
}

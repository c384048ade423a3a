package store

import (
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// maxHopMemoryBytes bounds hopMemory. Beyond it, the earlier entries are forgotten.
	maxHopMemoryBytes = 32 << 20
	// bytesPerKnownRun estimates the size of a knownRun without its rows and state, and bytesPerDecodedCall what a call
	// or message of the state needs beyond its encoded size.
	bytesPerKnownRun    = 1 << 10
	bytesPerDecodedCall = 600
	// hopsWithoutTrust is how many hops assume nothing after a check has failed. Postgres logs each such failure.
	hopsWithoutTrust = 100
)

// knownRun is what a hop leaves for the next hop of its run, and for the next round of a flow.
type knownRun struct {
	rows map[queryAboutNode][]db.Record
	// nextEnd is the row that FinishNodes will return if the job which the hop has released succeeds. It may be nil.
	nextEnd      *movedJob
	hasWokenFlow bool
	// state is for the round of the flow that the hop has woken, until a lease takes it. node and turn are those of that
	// lease, and nextRead is the request that the state answers.
	state      *heddlev1.FlowState
	node, turn int32
	nextRead   *model.NextRead

	// These are set when the hop has committed. Until then, only its own goroutine uses the other fields.
	isCommitted bool
	epoch       uint64
	bytes       int
}

// queryAboutNode names the rows that a query, given by its text, returns for one node of a run.
type queryAboutNode struct {
	query string
	node  int32
}

func (run *knownRun) size() int {
	size := bytesPerKnownRun + proto.Size(run.state)
	size += bytesPerDecodedCall * (len(run.state.GetCalls()) + len(run.state.GetMail()))
	for _, rows := range run.rows {
		for _, row := range rows {
			size += len(row)
		}
	}
	if run.nextRead != nil {
		size += 4 * len(run.nextRead.Calls.Earlier)
	}
	return size
}

// hopMemory keeps a knownRun from the commit of its hop until another transaction locks the run. It is safe for
// concurrent use.
//
// Wrong rows only cost time, since the next hop checks them. But nothing checks the state for a round. So a hop reserves
// its entry before it sends its COMMIT, and every transaction removes the entries of its runs when it has ended, before
// it answers its caller. A transaction that locks the run after the hop thus removes its entry, however late the hop completes that.
type hopMemory struct {
	mu    sync.Mutex
	runs  map[uid.Workflow]*knownRun
	bytes int
	// untrustedHops is how many further hops must assume nothing.
	untrustedHops int
}

// remove removes the entry of a run, and returns it if it is complete. The caller holds m.mu.
func (m *hopMemory) remove(run uid.Workflow) *knownRun {
	known := m.runs[run]
	delete(m.runs, run)
	if known == nil || !known.isCommitted {
		return nil
	}
	m.bytes -= known.bytes
	return known
}

func (m *hopMemory) forget(runs []uid.Workflow) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, run := range runs {
		m.remove(run)
	}
}

// takeEntries forgets runs, and returns what was known of them.
func (m *hopMemory) takeEntries(runs []uid.Workflow) map[uid.Workflow]*knownRun {
	taken := make(map[uid.Workflow]*knownRun, len(runs))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, run := range runs {
		taken[run] = m.remove(run)
	}
	return taken
}

// reserve adds entries that other transactions cannot use yet. The caller must later keep or forget them.
func (m *hopMemory) reserve(entries map[uid.Workflow]*knownRun) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.runs == nil || m.bytes > maxHopMemoryBytes {
		m.runs = map[uid.Workflow]*knownRun{}
		m.bytes = 0
	}
	for run, known := range entries {
		m.remove(run)
		m.runs[run] = known
	}
}

// keep completes the reserved entries of a hop that has committed. If another transaction has come between, it forgets the run.
func (m *hopMemory) keep(entries map[uid.Workflow]*knownRun, epoch uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for run, known := range entries {
		if m.runs[run] != known {
			m.remove(run)
			continue
		}
		known.isCommitted = true
		known.epoch = epoch
		known.bytes = known.size()
		m.bytes += known.bytes
	}
}

// isTrusted reports whether a hop that begins now may assume rows.
func (m *hopMemory) isTrusted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.untrustedHops == 0 {
		return true
	}
	m.untrustedHops--
	return false
}

func (m *hopMemory) distrust() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.untrustedHops = hopsWithoutTrust
}

// TakeReadAhead returns the state for the round of a new lease, and which calls that has. The state is nil unless the
// session has asked for it, a hop of this reign has read it, and nothing has happened to the run since.
func (s *Store) TakeReadAhead(epoch, session uint64, lease fsm.Lease) (*heddlev1.FlowState, model.CallSelection) {
	m := &s.hops
	m.mu.Lock()
	defer m.mu.Unlock()
	known := m.runs[lease.Job.Workflow]
	if known == nil || !known.isCommitted || known.state == nil || known.node != lease.Job.Node {
		return nil, model.CallSelection{}
	}
	state := known.state
	known.state = nil
	if known.rows == nil { // a large hop leaves nothing else
		m.remove(lease.Job.Workflow)
	}
	asked := known.nextRead
	if known.epoch != epoch || known.turn != lease.Turn || asked.Session != session {
		return nil, model.CallSelection{}
	}
	return state, asked.Calls
}

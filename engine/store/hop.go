package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// A hop is a transaction that takes a run one step further: a job ends, a round reports, or a message or a timer wakes
// a flow. It locks and reads, decides, and writes, which would be two round trips. To save the first one, each hop reads
// ahead what the next hop of the run will need (hop_read_ahead.go), the leader remembers that (hop_memory.go), and the
// next hop assumes it (tx_assume.go). A hop that wakes a flow also reads the state for its round, which goes with the lease.

// maxHopItems is how many reports, messages or timers a hop may have and still assume rows and read them ahead. More of them
// share their round trips anyway, so a larger hop reads only the states of the flows that it wakes.
const maxHopItems = 8

// hop is what a transaction knows of its runs, and what it learns about them for the next one.
type hop struct {
	// last has what the last hops have left for the runs that this one locks. next has what it will leave itself.
	last, next map[uid.Workflow]*knownRun

	lastReports *reportCache

	isLarge               bool // it has more than maxHopItems
	mayAssume, hasAssumed bool
	unsent                []unsentQuery
}

// inHop calls write with a new transaction, which write must commit. If that has failed and has assumed rows, inHop
// calls write once more, with a transaction that assumes nothing.
func (s *Store) inHop(ctx context.Context, reign model.Reign, items int, write func(*pipelinedTx) error) error {
	try := func(h *hop) error {
		tx, err := s.begin(ctx, &reign)
		if err != nil {
			return err
		}
		defer tx.close()
		h.lastReports = &s.lastReports
		tx.hop = h
		if err := write(tx); err != nil {
			return err
		}
		s.hops.keep(h.next, reign.Epoch)
		tx.lockedRuns = runsNotAmong(tx.lockedRuns, h.next)
		return nil
	}
	if items > maxHopItems {
		return try(&hop{isLarge: true})
	}
	first := &hop{mayAssume: s.hops.isTrusted()}
	err := try(first)
	if err == nil || !first.hasAssumed || !isFaultOfItem(err) {
		return err
	}
	if isFailedCheck(err) {
		s.hops.distrust()
	}
	return try(&hop{})
}

func runsNotAmong(runs []uid.Workflow, known map[uid.Workflow]*knownRun) (others []uid.Workflow) {
	if len(known) == 0 {
		return runs
	}
	for _, run := range runs {
		if known[run] == nil {
			others = append(others, run)
		}
	}
	return others
}

// noteLocks must be called by a transaction that may change an open flow, its calls or its messages. The leader forgets
// what it knows of these runs now. It does so again before and after the COMMIT, since a hop may have had the locks first.
func (tx *pipelinedTx) noteLocks(runs []uid.Workflow) {
	if tx.hops == nil {
		return
	}
	tx.lockedRuns = append(tx.lockedRuns, runs...)
	if tx.hop == nil || tx.hop.isLarge {
		tx.hops.forget(runs)
		return
	}
	tx.hop.last = tx.hops.takeEntries(runs)
}

func (tx *pipelinedTx) forgetLockedRuns() {
	if len(tx.lockedRuns) > 0 {
		tx.hops.forget(tx.lockedRuns)
	}
}

// known returns what the last hop has left for a run. That is empty if nothing is known. h may be nil.
func (h *hop) known(run uid.Workflow) *knownRun {
	if h == nil || h.last[run] == nil {
		return &nothingKnown
	}
	return h.last[run]
}

// nothingKnown is never changed.
var nothingKnown knownRun

// rowsReadAhead returns the expectation of a query about some nodes: the rows that the last hops have read ahead.
func rowsReadAhead[V db.View](h *hop, query db.Query[V], about nodeList) expectation {
	expected := expectation{isKnown: true}
	for i, run := range about.ids {
		rows, isKnown := h.known(run).rows[queryAboutNode{string(query), about.nodes[i]}]
		if !isKnown {
			return expectation{}
		}
		expected.rows = append(expected.rows, rows...)
	}
	return expected
}

// rootsReadAhead is rowsReadAhead for the lock of workflows.
func (h *hop) rootsReadAhead(runs []uid.Workflow) expectation {
	if h == nil || h.isLarge {
		return expectation{}
	}
	var roots nodeList
	for _, run := range runs {
		roots.add(run, dag.Root)
	}
	return rowsReadAhead(h, db.LockWorkflowsQuery, roots)
}

// expectedSuccesses returns the expectation of NodesAfterSuccess. It is known if each end is the one that the last hop has foreseen.
func (h *hop) expectedSuccesses(ends *finishParams) expectation {
	expected := expectation{isKnown: true}
	for i, run := range ends.Ids {
		job := h.known(run).nextEnd
		isPlainSuccess := dag.Outcome(ends.Outcomes[i]) == dag.Succeeded && ends.Flags[i] == 0
		if job == nil || job.job.Node != ends.Nodes[i] || job.turn != ends.Turns[i]+1 || !isPlainSuccess {
			return expectation{}
		}
		row := db.RecordOf(run, job.job.Node, job.batch, int16(job.outcome), job.flags,
			db.NullIfZero(job.join), db.NullIfZero(job.life), db.NullIfZero(job.releasedBy), job.turn, job.orderFlags, job.opts)
		expected.rows = append(expected.rows, row)
	}
	return expected
}

// expectedMail returns the expectation of HaveMail. A round parks only when it has taken the messages that it has read.
// Later ones are ruled out only if the last hop is the one that has woken the flow.
func (h *hop) expectedMail(runs []uid.Workflow) expectation {
	for _, run := range runs {
		if !h.known(run).hasWokenFlow {
			return expectation{}
		}
	}
	return noRows
}

package dag

// CascadeLimit is the number of members from which a batch hands an event down
// in chunks instead of in the deciding transaction.
const CascadeLimit = 2000

// Kind of an Event.
type Kind uint8

const (
	// Report ends a released job with Outcome.
	Report Kind = iota
	// Cancel ends or marks Node and what is inside it. Force: cleanup nodes too.
	Cancel
	// Retry takes the outcome of Node back. Downstream: also what ran after it,
	// and Node may be a wait that has succeeded.
	Retry
	// Dismiss declares a failed or cancelled job succeeded.
	Dismiss
	// GiveUp ends the hold of Node.
	GiveUp
	// Seal closes an open batch.
	Seal
	// Append adds New nodes with their Edges to batch Node.
	Append
	// Step goes on with the cascade of batch Node for the direct members listed
	// in Members; those that have ended may be left out. Last says that none are
	// left after them.
	Step
	// Settle looks at Node again: an empty batch that was released at submit, a
	// blocked node whose counters allow its release.
	Settle
	// Drop skips the jobs and waits in Members that are no longer wanted, also those
	// that have failed or were cancelled. What has succeeded or is running stays, and so
	// does what lies in a cancelled batch. Only a Retry with Downstream brings them back.
	Drop
	// Call adds New nodes with their Edges for the running flow Flow. Node is that flow, or a
	// batch that it is filling.
	Call
	// Filled lets the batch Node start, which was added with Filling.
	Filled
	// Use marks the calls Members of the flow Node as used.
	Use
	// Park ends a round of the flow Node, which then waits for one of the calls Members; AnyCall
	// may be among them. With Force, the next round is due at once.
	Park
	// Wake makes the flow Node due if it is parked. With Force, it does so for any flow that is
	// not Running.
	Wake
	// LeaveOut marks the job Node for good. It is skipped instead of started, and a running one is told to stop.
	LeaveOut
)

// Event is something that happened to a graph.
type Event struct {
	Kind       Kind
	Node       ID
	Outcome    Outcome // Report
	Force      bool    // Cancel; Append: see AddedBy; Retry: also a flow that has succeeded
	Fresh      bool    // Retry: flows are to forget their calls, so those are not taken back
	Flow       ID      // Call
	Downstream bool    // Retry
	New        []Node  // Append: ID, Batch, IsBatch, options, Join, Lo/Hi/Total; numbered from the workflow's next number
	Edges      []Edge  // Append: only into new nodes
	Inside     bool    // Append by a running job of the batch (returned graph, AddNow): without Force dropped, not refused, if the batch is cancelled
	Members    []ID    // Step, Drop, Use, Park
	Last       bool    // Step
}

// OtherInputs reports whether a job that had been released begins anew from its edges: it waits
// for its parents again, or they have released it anew. was is the job before the decision.
func (c *Change) OtherInputs(was *Node) bool {
	return c.Reset && was.Outcome != Skipped && c.Node.Outcome != Succeeded &&
		(was.Outcome == Succeeded || was.Released && (!c.Node.Released || c.Released))
}

// Change is what a Decision does to one node.
type Change struct {
	Node     Node // as it is now
	New      bool // appended by this decision
	Released bool // released by this decision: a job becomes available, a batch runs
	Ended    bool // ended by this decision, by the rules (not the Report itself): skipped, cancelled, or a batch's outcome
	Reset    bool // a retry took it back: a job that had ended moves from the history to the open jobs
	Told     bool // a running job that is to be told to cancel
	Woken    bool // a released flow is due now
	Cascade  bool // Node.Cascade was started by this decision: its cursor begins at the first member, also if one of that kind was pending
}

// Missing is what has to be loaded before an event can be decided.
type Missing struct {
	Nodes    []ID // these nodes
	Out      []ID // all edges out of these nodes, and their children as nodes
	In       []ID // all edges into these nodes, and their parents as nodes
	Members  []ID // all direct members of these batches, as nodes; of a flow, the calls that have not ended will do
	Troubled []ID // the direct members of these batches that are batches, or ended other than succeeded
}

// Empty reports whether nothing is missing.
func (m Missing) Empty() bool {
	return len(m.Nodes)+len(m.Out)+len(m.In)+len(m.Members)+len(m.Troubled) == 0
}

// Decision is the answer of the rules to events.
type Decision struct {
	// Changes, each node once, in ascending order of their numbers. Empty while
	// something is missing.
	//
	// A change without a flag carries new counters or marks only, of an ended
	// node too. Reset with an ended Node means that the row in the history
	// takes another outcome in place (dismiss; a retried node that ends at once).
	// A pending cascade is over when Node.Cascade is NoCascade.
	Changes []Change
	Missing Missing
	// Dropped are the positions of Append events whose graph was dropped,
	// because the batch they were to go into is cancelled.
	Dropped []int
}

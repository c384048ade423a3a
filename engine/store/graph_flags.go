package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/tables"
)

// Bits of batches.flags and workflows.flags that hold the pending dag.Cascade.
const (
	cascadeShift       = 16
	cascadeMask  int32 = 7 << cascadeShift
)

// ruleFlags are the bits of a row's flags that the rules own.
const ruleFlags = tables.FlagChildren | tables.FlagHold | tables.FlagCleanup | tables.FlagOpen | tables.FlagCancelled | tables.FlagReleased |
	tables.FlagWithdrawn | cascadeMask | tables.FlagParked | tables.FlagStopping | tables.FlagFilling

// flagWait is in no row. The queries of nodes add it to the flags of waits.
const flagWait int32 = 1 << 30

// applyRuleFlags reads the bits that the rules own.
func applyRuleFlags(n *dag.Node, flags int32) {
	n.HasChildren = flags&tables.FlagChildren != 0
	n.Hold = flags&tables.FlagHold != 0
	n.Cleanup = flags&tables.FlagCleanup != 0
	n.Open = flags&tables.FlagOpen != 0
	n.Cancelled = flags&tables.FlagCancelled != 0
	n.Released = flags&tables.FlagReleased != 0
	n.Withdrawn = flags&tables.FlagWithdrawn != 0 && n.Outcome == dag.Skipped // a retry by an earlier release leaves the bit
	n.LeftOut = flags&tables.FlagLeftOut != 0 && n.ID != dag.Root
	n.Cascade = dag.Cascade(flags & cascadeMask >> cascadeShift)
	n.Flow = flags&tables.FlagFlow != 0 && !n.IsBatch
	n.Parked, n.Stopping, n.Begun = flags&tables.FlagParked != 0, flags&tables.FlagStopping != 0, flags&tables.FlagBegun != 0
	n.Call, n.Used, n.Filling = flags&tables.FlagCall != 0, flags&tables.FlagUsed != 0, flags&tables.FlagFilling != 0
}

// withRuleFlags writes the bits that the rules own over those of a row. Open jobs
// have no bit for being released: their state says it.
func withRuleFlags(n *dag.Node, row int32) int32 {
	flags := row&^ruleFlags | create.NodeFlags(n) | int32(n.Cascade)<<cascadeShift
	if n.Cancelled {
		flags |= tables.FlagCancelled
	}
	if n.LeftOut {
		flags |= tables.FlagLeftOut
	} else if n.ID != dag.Root {
		flags &^= tables.FlagLeftOut
	}
	if n.Withdrawn {
		flags |= tables.FlagWithdrawn
	}
	if n.Released && (n.IsBatch || n.State == dag.Ended) {
		flags |= tables.FlagReleased
	}
	if n.Flow || n.Call {
		flags = withFlowFlags(n, flags)
	}
	return flags
}

// withFlowFlags adds the bits of flows and their calls.
func withFlowFlags(n *dag.Node, flags int32) int32 {
	set := func(bit int32, is bool) {
		if is {
			flags |= bit
		}
	}
	set(tables.FlagParked, n.Parked)
	set(tables.FlagStopping, n.Stopping)
	set(tables.FlagBegun, n.Begun)
	set(tables.FlagCall, n.Call)
	set(tables.FlagUsed, n.Used)
	set(tables.FlagFilling, n.Filling)
	if !n.Stopping {
		flags &^= tables.FlagOverdue
	}
	return flags
}

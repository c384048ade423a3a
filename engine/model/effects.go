package model

import (
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// ReadyLimit bounds the rows a write hands back for direct dispatch.
const ReadyLimit = 2000

// Effects is what a committed transaction changed beyond its items.
type Effects struct {
	Ready          []dispatch.Row          // rows now available (also in the future), at most ReadyLimit
	Lanes          []dispatch.LanePriority // streams that got rows beyond those in Ready
	Gone           []dispatch.JobTurn      // jobs that are no longer available (moved or blocked)
	CancelRequests []uid.Job               // running jobs to tell of a cancel
	Ended          []uid.Workflow          // workflows (and lone jobs) that ended
	Succeeded      []Success               // those of Ended that are known to have succeeded
	Touched        []uid.Workflow          // graphs whose state changed, for watchers
	Resumed        []uid.Workflow          // workflows whose pause was lifted by a cancel
	Cascades       bool                    // cascades were started
	Expires        int64                   // when the first timer of a parked flow is over, in microseconds; 0: none
}

// Success is the end of a run that has succeeded.
type Success struct {
	Run uid.Workflow
	// HasResult: the run is a single job or flow, and Result is known.
	HasResult bool
	Result    []byte
}

// Expect notes a time for Expires; 0 is none.
func (e *Effects) Expect(at int64) {
	if at != 0 && (e.Expires == 0 || at < e.Expires) {
		e.Expires = at
	}
}

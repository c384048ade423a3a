// Package fsm (internal to the engine, not API) is the replicated state of the scheduler:
// members, sessions and leases, and the commands that change them. It is deterministic: no
// clock, no randomness, no I/O. Every node of a cluster applies the same commands in the
// same order and holds the same state at the same index (I11).
package fsm

import "github.com/heddle-io/heddle/internal/uid"

// Lease is the committed right of a session to run a job.
type Lease struct {
	Job uid.Job
	// ID is the Raft index of the entry that granted it. Together with Job it
	// is never used again.
	ID      uint64
	Session uint64
	// Turn of the job's row when it was granted.
	Turn int32
	// Poll of the session that it answered.
	Poll uint64
	// GrantedAt as told by the proposer, in microseconds of the database clock.
	GrantedAt int64
}

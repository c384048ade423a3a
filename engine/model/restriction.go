package model

import (
	"fmt"

	"github.com/heddle-io/heddle/internal/uid"
)

// Restriction describes a restricted caller: a submitter, or a token with a scope. Such a caller owns the runs that it
// submits. Wherever a *Restriction is nil, the caller may reach all runs.
type Restriction struct {
	Caller string
	// Queues and Tenant are its scope, as in access.NewScope. ScopeText is the same for errors.
	Queues    []string
	Tenant    string
	ScopeText string

	SeesScope bool // it is a viewer or an operator, so it also reaches the runs of others whose jobs are all in its scope
	RunsJobs  bool // it may take the jobs of its queues
}

// Deny returns the error for a run that is out of the caller's reach. run names it as the request does.
func (r *Restriction) Deny(run string) error {
	switch {
	case r.SeesScope:
		return fmt.Errorf("%w: %s is limited to %s, and %s is at least partly outside that scope; use a token with a wider scope", ErrDenied, r.Caller, r.ScopeText, run)
	case r.RunsJobs && r.ScopeText != "":
		return fmt.Errorf("%w: %s is limited to %s, and does not own %s; use the owner's token, or one with the role operator", ErrDenied, r.Caller, r.ScopeText, run)
	}
	return fmt.Errorf("%w: %s does not own %s; use the owner's token, or one with the role operator", ErrDenied, r.Caller, run)
}

// DenyRun is Deny for a run that the request names by its id.
func (r *Restriction) DenyRun(id uid.Workflow) error { return r.Deny("run " + id.String()) }

// DenyKey is Deny for a run that the request names by its unique key. It does not reveal the run's id.
func (r *Restriction) DenyKey(key string) error {
	return r.Deny(fmt.Sprintf("the run with the unique key %q", key))
}

// Claim says that a restricted caller wants to do something with a run. It is granted if the caller owns the run, or if
// it sees its scope and all jobs of the run are in that.
type Claim struct {
	By  *Restriction
	Run uid.Workflow
	// NeedsScope means that it is not enough to own the run. A worker may have added jobs outside the caller's scope,
	// which the caller must not control.
	NeedsScope bool
	// AsHandler also grants the claim if the caller runs jobs, and the run has an open job in one of its queues.
	AsHandler bool
}

// Reach is the answer to a Claim.
type Reach uint8

const (
	OutOfReach Reach = iota // the claim is denied
	InReach                 // the claim is granted
	NoSuchRun               // nothing is stored under the id
	InInbox                 // the run has no jobs yet by which it could be in the caller's scope
)

// Package owners (internal to the engine, not API) knows whose the sessions and leases are,
// so that a caller with the role worker acts only on its own work. An owner is the name of
// a token, or the name that Config.Authorize returns.
//
// The owner of a session is in the replicated log. A session that has none there, because an
// earlier release opened it or its caller had no name, belongs to the first caller that uses
// it at this engine.
//
// Three things show that an owner has or had a lease in a workflow: this engine remembers
// the grant, the log has the lease, or the history names the worker of one of the owner's
// sessions. The first is quick, and the other two outlast a change of leader.
//
// Only the leader's answers count. The package starts no goroutine, and its methods may be
// called by anyone, at the same time.
package owners

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// generation is how many pairs of owner and workflow are remembered at least.
const generation = 1 << 15

// errUnclaimed passes with the session's next heartbeat, or with its end.
var errUnclaimed = model.Explain(api.ErrUnavailable, "the leader has not yet heard from the worker that runs the job; try again in a moment")

// Log is the replicated state. *raftsched.Current is one.
type Log interface {
	Session(id uint64) (fsm.Session, bool)
	LoggedSessions() []fsm.Session
	Leased(id uid.Workflow) []fsm.Lease
	LeaseOf(job uid.Job) (lease fsm.Lease, worker string, ok bool)
}

// History has the attempts that have ended. *views.Views is one.
type History interface {
	// WorkedIn returns the workflows of those jobs of which one of the workers has ended an
	// attempt since its time. Node 0 stands for all jobs of its workflow.
	WorkedIn(ctx context.Context, jobs []uid.Job, workers map[string]time.Time) ([]uid.Workflow, error)
}

// Owners implements api.Owners.
type Owners struct {
	log     Log
	history History

	mu           sync.Mutex
	claimed      map[uint64]string // of sessions without an owner in the log
	newer, older map[work]struct{}
}

// work says that an owner has or had a lease in a workflow.
type work struct {
	owner    string
	workflow uid.Workflow
}

var _ api.Owners = (*Owners)(nil)

// New returns the owners of the sessions in a log.
func New(log Log, history History) *Owners {
	return &Owners{log: log, history: history, claimed: make(map[uint64]string), newer: make(map[work]struct{})}
}

// Claim implements api.Owners.
func (o *Owners) Claim(caller string, session uint64) bool {
	se, open := o.log.Session(session)
	if !open {
		return true // the scheduler says what has become of it
	}
	if owner := o.ownerOf(se); owner != "" {
		return owner == caller
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.claimed[session] == "" {
		o.claimed[session] = caller
		if n := len(o.claimed); n&(n-1) == 0 { // each time it has doubled
			maps.DeleteFunc(o.claimed, func(id uint64, _ string) bool {
				_, open := o.log.Session(id)
				return !open
			})
		}
	}
	return o.claimed[session] == caller
}

// ownerOf returns "" for a session that nobody has claimed yet.
func (o *Owners) ownerOf(se fsm.Session) string {
	if se.Owner != "" {
		return se.Owner
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.claimed[se.ID]
}

// Granted implements api.Owners.
func (o *Owners) Granted(caller string, grants []raftsched.Grant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range grants {
		if id := grants[i].Lease.Job.Workflow; i == 0 || id != grants[i-1].Lease.Job.Workflow {
			o.remember(work{caller, id})
		}
	}
}

// remember is called with mu held.
func (o *Owners) remember(w work) {
	if len(o.newer) >= generation {
		o.newer, o.older = make(map[work]struct{}, generation), o.newer
	}
	o.newer[w] = struct{}{}
}

// Remembers implements api.Owners.
func (o *Owners) Remembers(caller string, id uid.Workflow) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, newer := o.newer[work{caller, id}]
	_, older := o.older[work{caller, id}]
	return newer || older
}

// Worked implements api.Owners.
func (o *Owners) Worked(ctx context.Context, caller string, jobs []uid.Job) ([]bool, error) {
	found := make(map[uid.Workflow]bool)
	var unclaimed []uid.Workflow
	var asked []uid.Job
	for _, job := range jobs {
		if found[job.Workflow] || o.Remembers(caller, job.Workflow) {
			found[job.Workflow] = true
			continue
		}
		holders := o.holders(job)
		if slices.Contains(holders, caller) {
			found[job.Workflow] = true
			continue
		}
		if slices.Contains(holders, "") {
			unclaimed = append(unclaimed, job.Workflow)
		}
		asked = append(asked, job)
	}
	// A lease leaves the log only after its end is in the history, so that is read second.
	if len(asked) > 0 {
		own, open := o.workers(caller)
		ids, err := o.workedIn(ctx, asked, own)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			found[id] = true
		}
		ids, err = o.workedIn(ctx, asked, open)
		if err != nil {
			return nil, err
		}
		unclaimed = append(unclaimed, ids...)
	}
	if slices.ContainsFunc(unclaimed, func(id uid.Workflow) bool { return !found[id] }) {
		return nil, errUnclaimed
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range found {
		o.remember(work{caller, id})
	}
	worked := make([]bool, len(jobs))
	for i, job := range jobs {
		worked[i] = found[job.Workflow]
	}
	return worked, nil
}

// holders returns the owners of the leases of a job or, for node 0, of a workflow.
func (o *Owners) holders(job uid.Job) (owners []string) {
	var leases []fsm.Lease
	if job.Node == 0 {
		leases = o.log.Leased(job.Workflow)
	} else if l, _, ok := o.log.LeaseOf(job); ok {
		leases = append(leases, l)
	}
	for _, l := range leases {
		if se, ok := o.log.Session(l.Session); ok {
			owners = append(owners, o.ownerOf(se))
		}
	}
	return owners
}

// workers returns the names under which the history has the caller's sessions, and those that
// nobody has claimed yet. Workers choose their names. So a name counts only from the opening
// of its session, and not at all while a session of somebody else has it too.
func (o *Owners) workers(caller string) (own, unclaimed map[string]time.Time) {
	own, unclaimed = make(map[string]time.Time), make(map[string]time.Time)
	var taken []string
	for _, se := range slices.Backward(o.log.LoggedSessions()) { // the oldest one of a name is last
		switch o.ownerOf(se) {
		case caller:
			own[se.Worker] = time.UnixMicro(se.OpenedAt)
			continue
		case "":
			unclaimed[se.Worker] = time.UnixMicro(se.OpenedAt)
		}
		taken = append(taken, se.Worker)
	}
	for _, name := range taken {
		delete(own, name)
	}
	return own, unclaimed
}

func (o *Owners) workedIn(ctx context.Context, jobs []uid.Job, workers map[string]time.Time) ([]uid.Workflow, error) {
	if len(workers) == 0 {
		return nil, nil
	}
	return o.history.WorkedIn(ctx, jobs, workers)
}

package api

import (
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// Owners knows which caller each session and lease belongs to. A caller is identified by the name
// of its token. *owners.Owners implements it.
type Owners interface {
	// Claim reports false if a session belongs to another caller. An open session that
	// belongs to nobody becomes the caller's.
	Claim(caller string, session uint64) bool
	// Granted records that a caller has got these leases.
	Granted(caller string, grants []raftsched.Grant)
	// Worked reports for each job whether the caller has or had a lease in the job's workflow.
	// If the job's node is 0, it searches the whole workflow. Otherwise it may check only that job.
	Worked(ctx context.Context, caller string, jobs []uid.Job) ([]bool, error)
	// Remembers is like Worked, but answers from memory, and so knows only recent leases.
	Remembers(caller string, id uid.Workflow) bool
}

// ownershipGuard keeps workers, and operators with a scope, to their own sessions, and to the
// workflows in which they have or had a lease. Operators without a scope are not guarded, since
// they may control all work anyway. If owners is nil, nobody is guarded.
type ownershipGuard struct{ owners Owners }

// guardedCaller returns the name of the caller, and whether the guard keeps it to its own work.
func (g ownershipGuard) guardedCaller(ctx context.Context) (name string, isGuarded bool) {
	caller := access.From(ctx)
	return caller.Name, g.owners != nil && (caller.Role == access.Worker || caller.IsRestricted())
}

// isForeignSession reports whether the caller may not use a session, because it belongs to another
// caller. Handlers then answer as if the session had ended, so that a worker whose token was
// renamed opens a new one. As a side effect, the caller claims a session that has no owner yet.
func (g ownershipGuard) isForeignSession(ctx context.Context, session uint64) bool {
	if g.owners == nil {
		return false
	}
	name, isGuarded := g.guardedCaller(ctx)
	isOwn := g.owners.Claim(name, session)
	return isGuarded && !isOwn
}

// recordGrants records that the caller has got these leases, so that it may act on their workflows.
func (g ownershipGuard) recordGrants(ctx context.Context, grants []raftsched.Grant) {
	if name, isGuarded := g.guardedCaller(ctx); isGuarded && len(grants) > 0 {
		g.owners.Granted(name, grants)
	}
}

// checkWorkflow refuses a guarded caller that has never had a lease in a workflow. method is
// the name of the call, for the error.
func (g ownershipGuard) checkWorkflow(ctx context.Context, method string, id uid.Workflow) error {
	name, isGuarded := g.guardedCaller(ctx)
	if !isGuarded {
		return nil
	}
	worked, err := g.owners.Worked(ctx, name, []uid.Job{{Workflow: id}})
	if err != nil || worked[0] {
		return err
	}
	return foreignWorkflowError(method, name, id)
}

// filterNews returns the news about workflows in which the caller has worked, and reuses the slice
// for them. If it leaves any out, refusals says why. err is set only if the check itself fails.
func (g ownershipGuard) filterNews(ctx context.Context, news []model.News) (allowed []model.News, refusals itemFaults, err error) {
	name, isGuarded := g.guardedCaller(ctx)
	if !isGuarded {
		return news, nil, nil
	}
	jobs := make([]uid.Job, len(news))
	for i, n := range news {
		jobs[i] = uid.Job{Workflow: n.Job.Workflow, Node: max(n.Job.Node, 1)} // node 0 would start a slow search of the whole workflow
	}
	worked, err := g.owners.Worked(ctx, name, jobs)
	if err != nil {
		return nil, nil, err
	}
	allowed = news[:0]
	refusals = itemFaults{}
	for i, n := range news {
		if worked[i] {
			allowed = append(allowed, n)
		} else {
			refusals[i] = foreignWorkflowError("Tell", name, n.Job.Workflow)
		}
	}
	return allowed, refusals, nil
}

// filterWorkflowIDs removes the workflows in which the caller has not worked recently. The id of a
// workflow would let the caller read its results.
func (g ownershipGuard) filterWorkflowIDs(ctx context.Context, ids [][]byte) [][]byte {
	name, isGuarded := g.guardedCaller(ctx)
	return slices.DeleteFunc(ids, func(id []byte) bool { return isGuarded && !g.owners.Remembers(name, uid.Workflow(id)) })
}

func foreignWorkflowError(method, caller string, id uid.Workflow) error {
	return connect.NewError(connect.CodePermissionDenied, fmt.Errorf(
		"%s has not run any job of workflow %s; call %s from a job of that workflow, or use a token with the role operator and no scope", caller, id, method))
}

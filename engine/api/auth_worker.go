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

// Owners knows whose the sessions and leases are. Callers are given by name.
// *owners.Owners is one.
type Owners interface {
	// Claim reports false if a session belongs to another caller. An open session that
	// belongs to nobody becomes the caller's.
	Claim(caller string, session uint64) bool
	// Granted notes leases that a caller gets.
	Granted(caller string, grants []raftsched.Grant)
	// Worked reports for each job whether the caller has or had a lease in its workflow.
	// Node 0 asks for a search of the whole workflow; otherwise it may end at that job.
	Worked(ctx context.Context, caller string, jobs []uid.Job) ([]bool, error)
	// Remembers is Worked for the recent past only. It reads nothing.
	Remembers(caller string, id uid.Workflow) bool
}

// ownershipGuard keeps callers with the role worker to their own sessions, and to the workflows in
// which they have or had a lease. Operators are not bound: they may steer all work anyway.
// Without Owners, nobody is.
type ownershipGuard struct{ owners Owners }

// restrictedCaller returns the name of the caller, and whether it is kept to its own work.
func (g ownershipGuard) restrictedCaller(ctx context.Context) (name string, is bool) {
	c := access.From(ctx)
	return c.Name, g.owners != nil && c.Role == access.Worker
}

// isForeignSession reports whether the caller may not use a session. It is then answered as if the
// session had ended, so that a worker whose token got another name opens a new one.
func (g ownershipGuard) isForeignSession(ctx context.Context, session uint64) bool {
	name, bound := g.restrictedCaller(ctx)
	return g.owners != nil && !g.owners.Claim(name, session) && bound
}

// recordGrants notes the leases that the caller gets.
func (g ownershipGuard) recordGrants(ctx context.Context, grants []raftsched.Grant) {
	if name, bound := g.restrictedCaller(ctx); bound && len(grants) > 0 {
		g.owners.Granted(name, grants)
	}
}

// checkWorkflow refuses a caller that has never had a lease in a workflow.
func (g ownershipGuard) checkWorkflow(ctx context.Context, method string, id uid.Workflow) error {
	name, bound := g.restrictedCaller(ctx)
	if !bound {
		return nil
	}
	worked, err := g.owners.Worked(ctx, name, []uid.Job{{Workflow: id}})
	if err != nil || worked[0] {
		return err
	}
	return foreignWorkflowError(method, name, id)
}

// filterNews returns the news that the caller may tell, and why it may not tell the rest.
func (g ownershipGuard) filterNews(ctx context.Context, news []model.News) (own []model.News, refusal, err error) {
	name, bound := g.restrictedCaller(ctx)
	if !bound {
		return news, nil, nil
	}
	jobs := make([]uid.Job, len(news))
	for i, n := range news {
		jobs[i] = uid.Job{Workflow: n.Job.Workflow, Node: max(n.Job.Node, 1)} // never a search of the whole workflow
	}
	worked, err := g.owners.Worked(ctx, name, jobs)
	if err != nil {
		return nil, nil, err
	}
	own = news[:0]
	for i, n := range news {
		if worked[i] {
			own = append(own, n)
		} else if refusal == nil {
			refusal = foreignWorkflowError("Tell", name, n.Job.Workflow)
		}
	}
	return own, refusal, nil
}

// filterWorkflowIDs leaves out the workflows that the caller has not worked in: with the id of a workflow,
// it could read the results.
func (g ownershipGuard) filterWorkflowIDs(ctx context.Context, ids [][]byte) [][]byte {
	name, bound := g.restrictedCaller(ctx)
	return slices.DeleteFunc(ids, func(id []byte) bool { return bound && !g.owners.Remembers(name, uid.Workflow(id)) })
}

func foreignWorkflowError(method, caller string, id uid.Workflow) error {
	return connect.NewError(connect.CodePermissionDenied, fmt.Errorf(
		"%s has the role worker, and has run no job of workflow %s; call %s from a job of that workflow, or with the role operator", caller, id, method))
}

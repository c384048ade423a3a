// Package tolerance (internal to the engine, not API) has the one definition of a tolerated failure. The recommended
// repair omits such a failure, and the views do not report it as a problem.
//
// A job that has failed its last attempt is tolerated if a batch around it has succeeded, or still can. Some work must
// succeed regardless: cleanup, failure branches, compensation that is still owed, and a node that holds its run.
// The package does no I/O, and starts no goroutines.
package tolerance

import (
	"cmp"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Path follows one failure outwards, from the job through the batches and flows around it.
type Path struct {
	// Upstream has the edges upstream of the job. If it is nil, no node counts as a failure branch.
	Upstream    Upstream
	RunHasEnded bool
	// MustSucceed is true once the path has reached work whose failure no outer batch can tolerate.
	// The caller sets it at a flow that owes compensation.
	MustSucceed bool
}

// Step moves from a node to the batch or flow directly around it, and reports whether that tolerates the failure.
func (p *Path) Step(node, outer *dag.Node) bool {
	isOnHold := node.Hold && node.HasChildren && !p.RunHasEnded
	p.MustSucceed = p.MustSucceed || node.Cleanup || isOnHold || p.Upstream.isFailureBranch(node.ID)
	return outer.IsBatch && !p.MustSucceed && tolerates(outer, node)
}

// tolerates reports whether a batch has succeeded, or still can, although a member has failed or is going to.
func tolerates(batch, member *dag.Node) bool {
	if batch.State == dag.Ended {
		return batch.Outcome&(dag.Failed|dag.Cancelled) == 0
	}
	failures := batch.NumFailed + batch.NumCancelled
	if member.State != dag.Ended {
		failures++
	}
	return !member.Producer && !batch.FailedFast && failures <= batch.AllowedFailures()
}

// Upstream has the edges into some nodes of a run, and into everything upstream of them.
type Upstream map[dag.ID]*link

type link struct {
	db.UpstreamLinksRow
	// These cache the results of the methods with the same names.
	isFailureBranch, followsAny *bool
}

// UpstreamByRun groups the rows of the query UpstreamLinks.
func UpstreamByRun(rows []db.UpstreamLinksRow) map[uid.Workflow]Upstream {
	upstream := map[uid.Workflow]Upstream{}
	for _, row := range rows {
		if upstream[row.ID] == nil {
			upstream[row.ID] = Upstream{}
		}
		upstream[row.ID][dag.ID(row.Node)] = &link{UpstreamLinksRow: row}
	}
	return upstream
}

// isFailureBranch reports whether the edges into a node would skip it in a run without failures.
func (links Upstream) isFailureBranch(node dag.ID) bool {
	link := links[node]
	if link == nil {
		return false
	}
	if link.isFailureBranch == nil {
		missing := cmp.Or(int(link.JoinK), len(link.Parents))
		for i, parent := range link.Parents {
			outcome := dag.Succeeded
			if links.isFailureBranch(dag.ID(parent)) {
				outcome = dag.Skipped
			}
			if dag.Outcome(link.Conditions[i])&outcome != 0 {
				missing--
			}
		}
		link.isFailureBranch = new(missing > 0)
	}
	return *link.isFailureBranch
}

// FollowsAny reports whether one of some nodes is upstream of a node. All calls must pass the same set.
func (links Upstream) FollowsAny(node dag.ID, nodes map[dag.ID]bool) bool {
	link := links[node]
	if link == nil {
		return false
	}
	if link.followsAny == nil {
		isOrFollows := func(parent int32) bool { return nodes[dag.ID(parent)] || links.FollowsAny(dag.ID(parent), nodes) }
		link.followsAny = new(slices.ContainsFunc(link.Parents, isOrFollows) || links.FollowsAny(dag.ID(link.Batch), nodes))
	}
	return *link.followsAny
}

package views

import (
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Leases says which jobs are running. The database cannot, since a running job is an available one
// there. *raftsched.Current implements it, on every node of a cluster. Its results are a moment old,
// and a lease remains for a moment after its job has ended.
type Leases interface {
	// Leased returns the leases of a workflow's jobs, in the order of their nodes.
	Leased(id uid.Workflow) []fsm.Lease
	// LeaseOf returns the lease of a job and the name of its worker, if the job is leased.
	LeaseOf(job uid.Job) (lease fsm.Lease, worker string, ok bool)
	// LeasedBefore returns up to n leases of the jobs below at, in descending order of workflow and node.
	LeasedBefore(at uid.Job, n int) []fsm.Lease
	// LeaseCount returns the number of all leases.
	LeaseCount() int
}

// noLeases is the source of leases until ShowLeases is called.
type noLeases struct{}

func (noLeases) Leased(uid.Workflow) []fsm.Lease                 { return nil }
func (noLeases) LeaseOf(uid.Job) (_ fsm.Lease, _ string, _ bool) { return }
func (noLeases) LeasedBefore(uid.Job, int) []fsm.Lease           { return nil }
func (noLeases) LeaseCount() int                                 { return 0 }

// ShowLeases sets the source of leases. From then on, the views show leased jobs as running.
func (v *Views) ShowLeases(l Leases) { v.leaseSource.Store(&l) }

func (v *Views) leases() Leases {
	if l := v.leaseSource.Load(); l != nil {
		return *l
	}
	return noLeases{}
}

// leasedNodes returns the nodes of a workflow's leased jobs, in ascending order. The slice is never
// nil, which a query would get as NULL.
func (v *Views) leasedNodes(id uid.Workflow) []int32 {
	leases := v.leases().Leased(id)
	nodes := make([]int32, len(leases))
	for i, l := range leases {
		nodes[i] = l.Job.Node
	}
	return nodes
}

// canBeLeased reports whether a job whose row has this state may be leased.
func canBeLeased(state heddlev1.State) bool {
	return state == heddlev1.State_STATE_AVAILABLE || state == heddlev1.State_STATE_SCHEDULED || state == heddlev1.State_STATE_RETRYABLE
}

// showLease shows a job as running if it is leased.
func (v *Views) showLease(id uid.Job, j *heddlev1.Job) {
	if !canBeLeased(j.GetState()) {
		return
	}
	if lease, worker, ok := v.leases().LeaseOf(id); ok {
		j.State = heddlev1.State_STATE_RUNNING
		j.Worker = worker
		j.StartedAt = tables.ProtoTime(time.UnixMicro(lease.GrantedAt))
	}
}

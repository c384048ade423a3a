package raftsched

import (
	"slices"

	"github.com/heddle-io/heddle/internal/uid"
)

// Holder describes a running job.
type Holder struct {
	Job    uid.Job
	Worker string
	// Overdue is set if its time limit is long over, and its handler has not returned.
	Overdue bool
}

// Holders returns up to limit running jobs that count towards the limit of a resource.
func (n *Node) Holders(resource string, limit int) ([]Holder, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	all, err := queryLoop(r.ctx, r, func(l *loop) (all []Holder) {
		for job, a := range l.running.All() {
			if !slices.Contains(l.dispatcher.LimitedResourcesOf(job), resource) {
				continue
			}
			all = append(all, l.holder(job, a))
			if len(all) == limit {
				break
			}
		}
		return all
	})
	slices.SortFunc(all, func(a, b Holder) int { return compareJobs(a.Job, b.Job) })
	return all, err
}

// Holding describes a running job. places are the resources whose limits on running jobs it counts towards.
// The Holder is zero if the job is not running.
func (n *Node) Holding(job uid.Job) (h Holder, places []string, err error) {
	r, err := n.activeReign()
	if err != nil {
		return h, nil, err
	}
	type holding struct {
		Holder
		places []string
	}
	got, err := queryLoop(r.ctx, r, func(l *loop) holding {
		if a := l.running.Find(job); a != nil {
			return holding{l.holder(job, a), l.dispatcher.LimitedResourcesOf(job)}
		}
		return holding{}
	})
	return got.Holder, got.places, err
}

func (l *loop) holder(job uid.Job, a *attempt) Holder {
	h := Holder{Job: job, Overdue: a.overdue}
	if s := l.sessions[a.session]; s != nil {
		h.Worker = s.worker
	}
	return h
}

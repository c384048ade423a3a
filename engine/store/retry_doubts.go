package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/tolerance"
	"github.com/heddle-io/heddle/engine/model"
)

// omitsBlockingDoubts reports whether the retry omits an email in doubt that no batch tolerates, and no flow has handled,
// even if all retried jobs succeed. Only such an email needs a decision. Dismissing a tolerated one would just make the
// work after it out of date.
func (r *runRetry) omitsBlockingDoubts(covered map[dag.ID]bool) bool {
	if r.omitted[model.OmittedInDoubt] == 0 {
		return false
	}
	remaining := remainingFailures{retry: r, members: map[dag.ID]int32{}, fails: map[dag.ID]bool{}}
	var doubts []dag.ID
	for i := range r.failures {
		job := &r.failures[i]
		_, isCovered := r.innermostOf(covered, job.id)
		if job.isImplied || isCovered && job.omission == model.NotOmitted {
			continue
		}
		remaining.add(job.id)
		if isCovered && job.omission == model.OmittedInDoubt {
			doubts = append(doubts, job.id)
		}
	}
	for _, id := range doubts {
		if remaining.failsRun(id) {
			return true
		}
	}
	return false
}

// remainingFailures are the failures that are left if a retry succeeds.
type remainingFailures struct {
	retry *runRetry
	// fails has the jobs that stay failed, and the batches and flows that fail because of them.
	fails map[dag.ID]bool
	// members counts those nodes by the batch that they are in.
	members map[dag.ID]int32
}

// add records a failure, and follows it outwards until a batch or flow absorbs it.
func (f *remainingFailures) add(job dag.ID) {
	var path tolerance.Path
	for id := range f.retry.outwardsFrom(job) {
		if id == dag.Root || f.fails[id] {
			return
		}
		f.fails[id] = true
		f.members[f.retry.nodeOf(id).Batch]++
		if f.isAbsorbed(&path, id) {
			return
		}
	}
}

// failsRun reports whether nothing around a job absorbs its failure. All failures must have been added.
func (f *remainingFailures) failsRun(job dag.ID) bool {
	var path tolerance.Path
	for id := range f.retry.outwardsFrom(job) {
		if id != dag.Root && f.isAbsorbed(&path, id) {
			return false
		}
	}
	return true
}

// isAbsorbed reports whether the batch or flow directly around a node can succeed although that node fails.
func (f *remainingFailures) isAbsorbed(path *tolerance.Path, id dag.ID) bool {
	node := f.retry.nodeOf(id)
	outer := f.retry.nodeOf(node.Batch)
	node.State = dag.Ended
	outer.State, outer.FailedFast, outer.NumFailed, outer.NumCancelled = dag.Released, false, f.members[outer.ID], 0
	return path.Step(&node, &outer) || node.Call && node.Used
}

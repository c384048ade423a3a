// Package conflict decides whether a retry or dismissal conflicts with what a run has done since its failure, such as a
// refund. The engine and sdktest both use it. It starts no goroutine.
package conflict

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// Job is a job or flow that is running, has done work, or is pending.
type Job struct {
	ID, Batch  dag.ID
	Name, Kind string
	// IsRunning is true while a worker has the job. IsOpenFlow is true for a flow that has begun and not ended.
	IsRunning, IsOpenFlow bool
	// IsPending is true if it has done no work, but is unfinished after the repair. It counts only if it runs ahead of the repair.
	IsPending bool
	isUndone  bool
}

// Batch is a batch that may belong to a failure branch.
type Batch struct {
	Parent dag.ID
	Name   string
}

// Repair is a retry, a dismissal or a rerun of single items that the rules have decided, with the facts that they do not know.
type Repair struct {
	Decision    *dag.Decision
	IsDismissal bool
	// IsRerun accepts all work that has started, because a rerun repeats work on purpose.
	IsRerun bool
	// Despite has the names and kinds of the work that the caller accepts.
	Despite []string
	// Callers has the job that asks for the repair, and the flows around it.
	Callers []dag.ID

	// Jobs and Batches must cover Decision.Started, including the members of its batches. They may have other nodes too.
	Jobs    []Job
	Batches map[dag.ID]Batch
	// Calls names the work that flows have started after they saw a failure that is now repaired.
	Calls []string
	// Undone has the dismissed flows that have run undo functions. It matters only if ContinuesWork is true.
	Undone []Job

	// Run is the ID of the run. PathOf returns the path of a node, or "" if it has none.
	Run    string
	PathOf func(dag.ID) (string, error)
}

// maxDescribed bounds the jobs that one text names.
const maxDescribed = 25

// Check returns an *Error if the repair must be refused. Otherwise, it describes the work that the caller has accepted.
func (r *Repair) Check() (accepted []string, err error) {
	var continuing, unaccepted, others []Job
	for _, job := range r.Jobs {
		switch {
		case !r.IsInBranch(job.ID, job.Batch) || slices.Contains(r.Callers, job.ID) || (job.IsPending && !r.runsAhead(&job)):
		case job.IsOpenFlow || job.IsRunning && r.IsDismissal:
			continuing = append(continuing, job)
		case r.IsRerun || r.accepts(&job):
			others = append(others, job)
		default:
			unaccepted = append(unaccepted, job)
		}
	}
	for _, flow := range r.Undone {
		flow.isUndone = true
		if r.accepts(&flow) {
			others = append(others, flow)
		} else {
			unaccepted = append(unaccepted, flow)
		}
	}
	for _, name := range r.Calls {
		if call := (Job{Name: name}); r.IsRerun || slices.Contains(r.Despite, name) {
			others = append(others, call)
		} else {
			unaccepted = append(unaccepted, call)
		}
	}
	switch {
	case len(continuing) > 0:
		return nil, r.refuseContinuing(continuing)
	case len(r.Decision.TooManyAdded) > 0:
		return nil, r.refuseTooManyAdded()
	case len(unaccepted) > 0:
		return nil, r.refuseUnaccepted(unaccepted)
	}
	return r.describe(others)
}

// ContinuesWork reports whether the decision lets a job run, now or later.
func (r *Repair) ContinuesWork() bool {
	return slices.ContainsFunc(r.Decision.Changes, func(c dag.Change) bool {
		return c.Node.State != dag.Ended && (c.Released || c.Cascade || (c.Reset && !c.Node.IsBatch))
	})
}

// IsInBranch reports whether a node of a batch belongs to the started failure branch.
func (r *Repair) IsInBranch(node, batch dag.ID) bool {
	started := &r.Decision.Started
	isListed := has(started.Nodes, node) || has(started.Ahead, node)
	i, _ := slices.BinarySearchFunc(started.Added, node, func(span dag.Span, id dag.ID) int { return cmp.Compare(span.To, id) })
	if isListed || i < len(started.Added) && started.Added[i].Has(node) {
		return true
	}
	outer, isKnown := r.Batches[batch]
	return isKnown && r.IsInBranch(batch, outer.Parent)
}

func has(sorted []dag.ID, id dag.ID) bool {
	_, found := slices.BinarySearch(sorted, id)
	return found
}

// runsAhead reports whether the repair lets a pending job run before it or beside it, such as a refund that follows an alert.
func (r *Repair) runsAhead(job *Job) bool {
	started := &r.Decision.Started
	for id := job.Batch; id > dag.Root; id = r.Batches[id].Parent {
		if has(started.Ahead, id) || (id != job.Batch && has(started.InnerAhead, id)) {
			return true
		}
	}
	return has(started.Ahead, job.ID)
}

// accepts reports whether Despite has the name of a job, its kind, or the name of a batch of the branch around it.
func (r *Repair) accepts(job *Job) bool {
	isNamed := func(name string) bool { return name != "" && slices.Contains(r.Despite, name) }
	if isNamed(job.Name) || isNamed(job.Kind) || isNamed(strings.TrimPrefix(job.Kind, flow.Prefix)) {
		return true
	}
	for id := job.Batch; ; id = r.Batches[id].Parent {
		batch, isKnown := r.Batches[id]
		if !isKnown || !r.IsInBranch(id, batch.Parent) {
			return false
		}
		if isNamed(batch.Name) {
			return true
		}
	}
}

func (r *Repair) refuseContinuing(jobs []Job) error {
	described, err := r.describe(jobs)
	if err != nil {
		return err
	}
	path, err := r.PathOf(jobs[0].ID)
	if err != nil {
		return err
	}
	return &Error{Cause: BranchContinues, text: fmt.Sprintf("this work is still handling the failure, and would continue beside the repair: %s; "+
		"wait until it has finished, or cancel it (heddle cancel %s)", strings.Join(described, ", "), shell.Word(r.Run+"/"+cmp.Or(path, fmt.Sprint(jobs[0].ID))))}
}

func (r *Repair) refuseTooManyAdded() error {
	var adders []Job
	for _, id := range r.Decision.TooManyAdded {
		adders = append(adders, Job{ID: id, Name: fmt.Sprint("node ", id)})
	}
	described, err := r.describe(adders)
	if err != nil {
		return err
	}
	return &Error{Cause: TooManyAdded, text: fmt.Sprintf("too many jobs would have to wait for the repair; they were added by %s; "+
		"let them finish or cancel them, and then repair the failure by its path", strings.Join(described, ", "))}
}

func (r *Repair) refuseUnaccepted(jobs []Job) error {
	described, err := r.describe(jobs)
	if err != nil {
		return err
	}
	refusal := &Error{Cause: BranchHasRun}
	for _, job := range jobs {
		refusal.Missing.add(job.Kind, job.Name)
	}
	refusal.text = fmt.Sprintf("this work has started after the failure, and a repair does not revert it: %s; that is harmless for an alert, but not for a refund; "+
		"to repair the failure anyway, add the despite option (%s); otherwise, leave a skipped job as it is, and resolve a failed one (give-up)", strings.Join(described, ", "), Flags(refusal.Missing.List()))
	return refusal
}

// describe returns the quoted paths of some jobs. One job stands for all that a single name of the despite option would cover.
func (r *Repair) describe(jobs []Job) (described []string, err error) {
	namesOfKind := map[string]map[string]bool{}
	for _, job := range jobs {
		if namesOfKind[job.Kind] == nil {
			namesOfKind[job.Kind] = map[string]bool{}
		}
		namesOfKind[job.Kind][job.Name] = true
	}
	groupOf := func(job Job) Job {
		if job.Kind != "" && len(namesOfKind[job.Kind]) > maxNamesOfKind {
			job.Name = ""
		}
		return Job{Kind: job.Kind, Name: job.Name, IsPending: job.IsPending}
	}
	sizes := map[Job]int{}
	for _, job := range jobs {
		sizes[groupOf(job)]++
	}
	for _, job := range jobs {
		size, isLeft := sizes[groupOf(job)]
		if !isLeft {
			continue
		}
		if len(described) == maxDescribed {
			return append(described, "and others"), nil
		}
		delete(sizes, groupOf(job))
		text, err := r.describeGroup(job, size)
		if err != nil {
			return nil, err
		}
		described = append(described, text)
	}
	return described, nil
}

func (r *Repair) describeGroup(first Job, size int) (text string, err error) {
	var path string
	if first.ID != dag.Root { // a step has no node
		path, err = r.PathOf(first.ID)
	}
	text = strconv.Quote(cmp.Or(path, first.Name, first.Kind))
	if size > 1 && first.Kind != "" {
		text += fmt.Sprintf(" and %d more of the kind %q", size-1, first.Kind)
	}
	if first.isUndone {
		text = "the undo functions of " + text
	}
	if first.IsPending {
		text += " (about to run)"
	}
	return text, err
}

// OnlyContinuesUndo reports whether a retry continues the undo functions of flows, and lets nothing else run. Such a retry
// does not conflict with a failure branch. before returns a changed node, or one around it, as it was before the retry.
func OnlyContinuesUndo(decision *dag.Decision, before func(dag.ID) dag.Node, onlyUndoes func(dag.ID) bool) bool {
	isUndo := func(change dag.Change) bool {
		for id := change.Node.ID; id > dag.Root; id = before(id).Batch {
			if onlyUndoes(id) {
				return true
			}
		}
		return false
	}
	isOtherWork := func(change dag.Change) bool { return !isUndo(change) && letsWorkRun(&change, before(change.Node.ID)) }
	return slices.ContainsFunc(decision.Changes, isUndo) && !slices.ContainsFunc(decision.Changes, isOtherWork)
}

// letsWorkRun reports whether a retry lets a node, its members or the work after it run. That excludes a node which is
// reopened only because it contains a retried node, or depends on one.
func letsWorkRun(change *dag.Change, was dag.Node) bool {
	n := &change.Node
	isRetried := !was.IsBatch && was.Outcome&(dag.Failed|dag.Cancelled) != 0
	// A wait in an obsolete chain is skipped without the flag Obsolete.
	isRevived := was.Outcome == dag.Skipped && (was.Obsolete || was.Wait) && n.State == dag.Released && !n.AwaitsUpstream
	// The batch can now succeed, and release its dependents. The root has none.
	losesCancel := was.IsBatch && n.ID != dag.Root && was.Cancelled && !n.Cancelled
	resetsLater := change.RetriesLater || n.RetryOwed && !was.RetryOwed || change.Cascade && n.Cascade == dag.CascadeResume
	return change.Reset && (isRetried || isRevived) || losesCancel || resetsLater
}

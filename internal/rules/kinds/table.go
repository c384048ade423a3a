// Package kinds applies the stored defaults of kinds to new jobs, for the engine, sdktest and the terminal. It does no I/O.
// It merges options as the Go SDK does, and applying the same defaults twice changes nothing.
package kinds

import (
	"sync/atomic"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Table has the stored defaults in memory. It is safe for concurrent use. A nil or zero Table is empty.
type Table struct {
	byKind atomic.Pointer[map[string]*heddlev1.KindDefaults]
}

// Replace sets the content of the table. Nobody may change the messages afterwards.
func (t *Table) Replace(all []*heddlev1.StoredKind) {
	byKind := make(map[string]*heddlev1.KindDefaults, len(all))
	for _, stored := range all {
		byKind[stored.GetDefaults().GetKind()] = stored.GetDefaults()
	}
	t.byKind.Store(&byKind)
}

// Get returns the defaults of a kind, or nil. The kind of a flow begins with flow.Prefix.
func (t *Table) Get(kind string) *heddlev1.KindDefaults {
	if t == nil {
		return nil
	}
	if byKind := t.byKind.Load(); byKind != nil {
		return (*byKind)[kind]
	}
	return nil
}

// Work is a submission or a node.
type Work interface {
	GetJob() *heddlev1.JobSpec
	GetFlow() *heddlev1.JobSpec
}

// Of returns the defaults for a job or a flow. It returns nil for other work.
func (t *Table) Of(work Work) *heddlev1.KindDefaults {
	if spec := work.GetFlow(); spec != nil {
		return t.Get(flow.Prefix + spec.GetKind())
	}
	return t.Get(work.GetJob().GetKind())
}

// FillSubmission applies the defaults to the job, flow or graph of a submission.
func (t *Table) FillSubmission(s *heddlev1.Submission) {
	switch work := s.GetWork().(type) {
	case *heddlev1.Submission_Job:
		work.Job = Apply(t.Of(s), work.Job)
	case *heddlev1.Submission_Flow:
		work.Flow = Apply(t.Of(s), work.Flow)
	case *heddlev1.Submission_Graph:
		t.FillGraph(work.Graph)
	}
}

// FillGraph applies the defaults to the jobs and flows of a graph.
func (t *Table) FillGraph(graph *heddlev1.Graph) {
	for _, node := range graph.GetNodes() {
		switch work := node.GetNode().(type) {
		case *heddlev1.NodeSpec_Job:
			work.Job = Apply(t.Of(node), work.Job)
		case *heddlev1.NodeSpec_Flow:
			work.Flow = Apply(t.Of(node), work.Flow)
		}
	}
}

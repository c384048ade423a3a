package model

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

// MovedBatch is a run or batch that a move selects as a whole.
type MovedBatch struct {
	RunID string
	Node  dag.ID
	// HasInnerBatches is true if its nested batches are selected too. HasFlowCalls adds the batches that flows have started.
	HasInnerBatches, HasFlowCalls bool
}

// MovedBatchOf returns the run or batch whose waiting jobs a filter selects without any other condition.
func MovedBatchOf(filter *heddlev1.JobFilter) (batch MovedBatch, isWhole bool) {
	if filter.GetWorkflowId() == "" {
		return batch, false
	}
	waiting := []heddlev1.State{heddlev1.State_STATE_BLOCKED, heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_AVAILABLE, heddlev1.State_STATE_RETRYABLE}
	isOmitted := func(s heddlev1.State) bool { return !slices.Contains(filter.GetStates(), s) }
	if len(filter.GetStates()) > 0 && slices.ContainsFunc(waiting, isOmitted) {
		return batch, false
	}
	rest := proto.CloneOf(filter)
	rest.WorkflowId, rest.States = nil, nil
	batch.RunID = filter.GetWorkflowId()
	switch {
	case filter.Within != nil:
		batch.Node, batch.HasInnerBatches = dag.ID(filter.GetWithin()), true
		rest.Within = nil
	case filter.Batch != nil && filter.GetBatch() >= 0:
		batch.Node = dag.ID(filter.GetBatch())
		rest.Batch = nil
	default:
		batch.HasInnerBatches, batch.HasFlowCalls = true, true
		rest.Batch = nil
	}
	return batch, proto.Size(rest) == 0
}

// QueueChanges counts the jobs that a move would take to another queue.
type QueueChanges struct {
	bySource map[string]int64
	kinds    map[string]bool
}

// Add counts a job that would leave a queue.
func (c *QueueChanges) Add(source, kind string) {
	if c.kinds == nil {
		c.bySource, c.kinds = map[string]int64{}, map[string]bool{}
	}
	c.bySource[source]++
	c.kinds[kind] = true
}

// NoWorkerWarning names the kinds that no worker would take from the destination. It returns "" if there are none.
func (c *QueueChanges) NoWorkerWarning(destination string, isServed func(kind string) bool) string {
	var unserved Names
	for _, kind := range slices.Sorted(maps.Keys(c.kinds)) {
		if !isServed(kind) {
			unserved.Add(strconv.Quote(kind))
		}
	}
	if len(unserved) > 1 { // Users do not know the jobs that keep the templates of their lists.
		unserved = slices.DeleteFunc(unserved, func(kind string) bool { return kind == strconv.Quote(builtin.RecordKind) })
	}
	if len(unserved) == 0 {
		return ""
	}
	return fmt.Sprintf("No connected worker takes %s jobs from the queue %q, so they would wait until one does.", unserved, destination)
}

// PauseNotes says which jobs would leave a paused queue, or enter one.
func (c *QueueChanges) PauseNotes(destination string, pausedQueues []string) (notes []string) {
	if len(c.bySource) > 0 && slices.Contains(pausedQueues, destination) {
		return []string{fmt.Sprintf("The queue %q is paused, so the jobs would not start until it is resumed.", destination)}
	}
	for _, queue := range pausedQueues {
		if jobs := c.bySource[queue]; jobs > 0 {
			notes = append(notes, fmt.Sprintf("%s would leave the paused queue %q, and could then start.", english.Count(jobs, "job"), queue))
		}
	}
	return notes
}

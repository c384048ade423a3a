package live

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// workflowKey identifies the viewers that can share the reads of a workflow.
type workflowKey struct {
	id           uid.Workflow
	maxCards     int32
	hideReplaced bool
	mergeBatches bool
}

// sharedWorkflow reads one workflow for all its viewers.
type sharedWorkflow struct {
	reading *pace.Reading[*workflowState]
	// These are guarded by Pages.mu.
	lastUsed time.Time
	commands uint64 // Pages.commands at that time
}

// workflowState is the result of one read of a workflow. It records when each card last changed, so that a viewer
// gets only the cards that have changed since its cursor.
type workflowState struct {
	workflow    *heddlev1.Workflow
	version     int32 // changes when nodes are added or replaced, but not with the calls of flows
	cards       []*heddlev1.CardCounts
	changedAt   []uint64 // for each card, the cursor of its last change
	firstCursor uint64   // the cursor of the first read of this sharedWorkflow
	cursor      uint64   // rises with each read that finds a change
}

// sharedWorkflowOf finds or creates the sharedWorkflow of a workflow. It also drops those that nobody has asked for
// within idleTimeout.
func (p *Pages) sharedWorkflowOf(id uid.Workflow, view *heddlev1.View) *sharedWorkflow {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.workflows, func(_ workflowKey, shared *sharedWorkflow) bool { return now.Sub(shared.lastUsed) > idleTimeout })
	k := workflowKey{id, view.GetMaxCards(), view.GetHideReplaced(), view.GetMergeBatches()}
	shared := p.workflows[k]
	if shared == nil {
		shared = &sharedWorkflow{}
		// Cursors begin at a random number, so that one from another engine, or from a dropped sharedWorkflow, is not
		// mistaken for one of these.
		first := rand.Uint64()>>2 + 1
		var previous *workflowState
		shared.reading = newReading(p, workflowInterval, func(ctx context.Context) (*workflowState, error) {
			w, g, err := p.store.WorkflowGraph(ctx, id, &heddlev1.GraphRequest{MaxCards: k.maxCards, HideReplaced: k.hideReplaced, MergeBatches: k.mergeBatches})
			if err != nil {
				return nil, err
			}
			previous = nextState(previous, w, g, first)
			return previous, nil
		})
		shared.reading.MaxRest = maxWorkflowRest
		p.workflows[k] = shared
	}
	commands := p.commands.Load()
	if commands != shared.commands { // the operator wants to see the effect
		shared.reading.ShortenRest()
	}
	shared.lastUsed, shared.commands = now, commands
	return shared
}

// nextState returns the state after a read, and raises the cursor if anything has changed. previous is nil for the
// first read.
func nextState(previous *workflowState, workflow *heddlev1.Workflow, graph *heddlev1.GraphResponse, firstCursor uint64) *workflowState {
	next := &workflowState{workflow: workflow, version: cmp.Or(graph.GetVersion(), workflow.GetNodes()), firstCursor: firstCursor, cursor: firstCursor, changedAt: make([]uint64, len(graph.GetCards()))}
	changed := previous == nil
	if previous != nil {
		next.cursor = previous.cursor + 1
		changed = !proto.Equal(previous.workflow, workflow) || len(previous.cards) != len(graph.GetCards())
	}
	for i, c := range graph.GetCards() {
		card := &heddlev1.CardCounts{Group: c.GetGroup(), Counts: c.GetCounts(), State: c.GetState(), StartedAt: c.GetStartedAt(), FinishedAt: c.GetFinishedAt(), Current: c.GetCurrent()}
		next.cards = append(next.cards, card)
		next.changedAt[i] = next.cursor
		// In another version of the graph, a card may stand for other nodes, so all cards count as changed.
		if previous != nil && previous.version == next.version && i < len(previous.cards) && proto.Equal(previous.cards[i], card) {
			next.changedAt[i] = previous.changedAt[i]
		} else {
			changed = true
		}
	}
	if !changed {
		next.cursor = previous.cursor
	}
	return next
}

// changesAfter returns the workflow with the cards that have changed after cursor, and the new cursor. It uses a
// read that began at since or later.
func (s *sharedWorkflow) changesAfter(ctx context.Context, cursor uint64, since time.Time) (*heddlev1.WorkflowSight, uint64, error) {
	state, err := s.reading.Since(ctx, since)
	if err != nil {
		return nil, 0, err
	}
	if cursor < state.firstCursor || cursor > state.cursor {
		cursor = 0 // the cursor is from elsewhere, so send all cards
	}
	out := &heddlev1.WorkflowSight{Workflow: state.workflow, GraphVersion: state.version}
	for i, c := range state.cards {
		if state.changedAt[i] > cursor {
			out.Cards = append(out.Cards, c)
		}
	}
	return out, state.cursor, nil
}

package store

import (
	"slices"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// effectsBuilder gathers the model.Effects of a transaction, and keeps the number of ready jobs in them bounded.
type effectsBuilder struct {
	model.Effects
	// overflow has the streams of the ready jobs that do not fit into Ready. The dispatcher reads those from the table.
	overflow create.Lanes
}

// addReady adds a job that has become ready. Beyond model.ReadyLimit jobs, it notes only the job's stream.
func (e *effectsBuilder) addReady(row dispatch.Row) {
	if len(e.Ready) < model.ReadyLimit {
		e.Ready = append(e.Ready, row)
		return
	}
	e.overflow.Add(&row)
}

// reserveReady allocates memory for n more ready jobs.
func (e *effectsBuilder) reserveReady(n int) {
	e.Ready = slices.Grow(e.Ready, min(n, model.ReadyLimit-len(e.Ready)))
}

// addReadyView is addReady for a row that a statement returns.
func (e *effectsBuilder) addReadyView(row db.ReadyView) { e.addReady(takeover.ReadyRow(row)) }

// addAll adds the effects of another transaction, or of another part of the same one.
func (e *effectsBuilder) addAll(other model.Effects) {
	e.reserveReady(len(other.Ready))
	for _, row := range other.Ready {
		e.addReady(row)
	}
	e.Lanes = append(e.Lanes, other.Lanes...)
	e.Gone = append(e.Gone, other.Gone...)
	e.CancelRequests = append(e.CancelRequests, other.CancelRequests...)
	e.Ended = append(e.Ended, other.Ended...)
	e.Succeeded = append(e.Succeeded, other.Succeeded...)
	e.Replies = append(e.Replies, other.Replies...)
	e.Touched = append(e.Touched, other.Touched...)
	e.Resumed = append(e.Resumed, other.Resumed...)
	e.Cancelling = append(e.Cancelling, other.Cancelling...)
	e.Cascades = e.Cascades || other.Cascades
	e.Deliveries = e.Deliveries || other.Deliveries
	e.NoteTimer(other.FirstTimerAt)
}

// build returns the effects. Call it after the commit, because the statements return the ready jobs.
func (e *effectsBuilder) build() model.Effects {
	if len(e.overflow) > 0 {
		e.Lanes = append(e.Lanes, e.overflow.List()...)
		e.overflow = nil
	}
	return e.Effects
}

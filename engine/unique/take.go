package unique

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// KeyTakenError is the error of a submission that is neither created nor joined yet:
// Settle goes on with it once the transaction has committed.
type KeyTakenError struct {
	// Holder of the key; none: it has ended just now.
	Holder uid.Workflow
	// Over: the holder has ended, and the time for which it kept the key is over.
	Over bool
}

func (h *KeyTakenError) Error() string {
	return fmt.Sprintf("workflow %s holds the unique key, and may end at any time", h.Holder)
}

// Take gives the keys that are free to the first submissions that want them, in the
// transaction that creates their runs. won are to be created in it; again have been
// submitted before, and are to be created if they are missing. The others are
// answered in their Out.
func Take(ctx context.Context, tx pgx.Tx, group []*create.Plan) (won, again []*create.Plan, err error) {
	q := db.New(tx)
	known, err := q.KnownSubmissions(ctx, idsOf(group))
	if err != nil {
		return nil, nil, err
	}
	before := make(map[uid.Workflow]*db.KnownSubmissionsRow, len(known))
	for i := range known {
		before[known[i].WorkflowID] = &known[i]
	}
	var fresh []*create.Plan
	for _, p := range group {
		switch k := before[p.ID]; {
		case k == nil:
			fresh = append(fresh, p)
		case k.Key != p.Unique.Key:
			p.Out = model.Submitted{ID: p.ID, Err: fmt.Errorf("workflow %s %w with another unique key, %q", p.ID, model.ErrAlreadyExists, k.Key)}
		case k.Waits:
			p.Out = answer(p, k.Run, model.HowWaits)
		case k.Run != p.ID:
			p.Out = answer(p, k.Run, model.HowJoined)
		default:
			again = append(again, p)
		}
	}
	won, err = take(ctx, q, fresh)
	return won, again, err
}

func take(ctx context.Context, q *db.Queries, fresh []*create.Plan) (won []*create.Plan, err error) {
	if len(fresh) == 0 {
		return nil, nil
	}
	var want db.TakeKeysParams
	asked := map[string]bool{}
	for _, p := range fresh {
		if u := p.Unique; !asked[u.Key] {
			asked[u.Key] = true
			want.Keys, want.Works = append(want.Keys, u.Key), append(want.Works, u.Work)
			want.Ids, want.Fors = append(want.Ids, p.ID), append(want.Fors, u.For.Microseconds())
		}
	}
	taken, err := q.TakeKeys(ctx, want)
	if err != nil {
		return nil, err
	}
	rows, err := q.KeyHolders(ctx, db.KeyHoldersParams{Keys: want.Keys, Taken: taken})
	if err != nil {
		return nil, err
	}
	holders := make(map[string]*db.KeyHoldersRow, len(rows))
	for i := range rows {
		holders[rows[i].Key] = &rows[i]
	}
	mine := make(map[uid.Workflow]bool, len(taken))
	for _, id := range taken {
		mine[id] = true
	}
	var notes db.NoteKeyedParams
	for _, p := range fresh {
		run := p.ID
		if mine[p.ID] {
			won = append(won, p)
		} else {
			run = meet(p, holders[p.Unique.Key])
			if run == (uid.Workflow{}) {
				continue
			}
		}
		notes.Ids, notes.Runs = append(notes.Ids, p.ID), append(notes.Runs, run)
		notes.Keys, notes.Works = append(notes.Keys, p.Unique.Key), append(notes.Works, p.Unique.Work)
	}
	if len(notes.Ids) > 0 {
		if err := q.NoteKeyed(ctx, notes); err != nil {
			return nil, err
		}
	}
	return won, freeOnFailure(ctx, q, won)
}

// freeOnFailure notes which of some new holders lose their keys if they fail.
func freeOnFailure(ctx context.Context, q *db.Queries, plans []*create.Plan) error {
	var ids []uid.Workflow
	for _, p := range plans {
		if p.Unique.FreeOnFailure && p.Unique.For > 0 {
			ids = append(ids, p.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return q.FreeOnFailure(ctx, ids)
}

// meet answers a submission whose key another run holds, and returns that run if it
// is joined.
func meet(p *create.Plan, h *db.KeyHoldersRow) (joined uid.Workflow) {
	switch {
	case h == nil, h.WorkflowID == p.ID:
		p.Out = model.Submitted{ID: p.ID, Err: &KeyTakenError{}}
	case h.Over:
		p.Out = model.Submitted{ID: p.ID, Err: &KeyTakenError{Holder: h.WorkflowID, Over: true}}
	case h.WorkflowID == p.Unique.From:
		p.Out = model.Submitted{ID: p.ID, Err: &KeyTakenError{Holder: h.WorkflowID}}
	case h.Work != p.Unique.Work, p.Unique.Conflict == heddlev1.OnConflict_ON_CONFLICT_REFUSE:
		p.Out = model.Submitted{ID: p.ID, Err: fmt.Errorf("%w: %s (%s) holds the unique key %q", model.ErrKeyTaken, h.WorkflowID, h.Work, p.Unique.Key)}
	case p.Unique.Body != nil, h.Leaving:
		p.Out = model.Submitted{ID: p.ID, Err: &KeyTakenError{Holder: h.WorkflowID}}
	default:
		p.Out = answer(p, h.WorkflowID, model.HowJoined)
		return h.WorkflowID
	}
	return joined
}

func answer(p *create.Plan, run uid.Workflow, how string) model.Submitted {
	return model.Submitted{ID: p.ID, Run: run, How: how}
}

func idsOf(group []*create.Plan) []uid.Workflow {
	ids := make([]uid.Workflow, len(group))
	for i, p := range group {
		ids[i] = p.ID
	}
	return ids
}

// Created completes, in their transaction, the keys of submissions whose runs were
// missing: they had waited, and hold their keys from now on for as long as they ask.
func Created(ctx context.Context, tx pgx.Tx, plans []*create.Plan) error {
	var p db.HoldKeysForParams
	for _, plan := range plans {
		if plan.Unique.For > 0 {
			p.Ids, p.Fors = append(p.Ids, plan.ID), append(p.Fors, plan.Unique.For.Microseconds())
		}
	}
	if len(p.Ids) == 0 {
		return nil
	}
	q := db.New(tx)
	if err := q.HoldKeysFor(ctx, p); err != nil {
		return err
	}
	return freeOnFailure(ctx, q, plans)
}

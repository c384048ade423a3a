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

func (e *KeyTakenError) Error() string {
	return fmt.Sprintf("workflow %s holds the unique key, and may end at any time", e.Holder)
}

// Take gives the keys that are free to the first submissions that want them, in the
// transaction that creates their runs. won are to be created in it; again have been
// submitted before, and are to be created if they are missing. The others are
// answered in their Out.
func Take(ctx context.Context, tx pgx.Tx, group []*create.Plan) (won, repeated []*create.Plan, err error) {
	q := db.New(tx)
	known, err := q.KnownSubmissions(ctx, idsOf(group))
	if err != nil {
		return nil, nil, err
	}
	knownByID := make(map[uid.Workflow]*db.KnownSubmissionsRow, len(known))
	for i := range known {
		knownByID[known[i].WorkflowID] = &known[i]
	}
	var newPlans []*create.Plan
	for _, p := range group {
		switch k := knownByID[p.ID]; {
		case k == nil:
			newPlans = append(newPlans, p)
		case k.Key != p.Unique.Key:
			p.Out = model.Submitted{ID: p.ID, Err: fmt.Errorf("workflow %s %w with another unique key, %q", p.ID, model.ErrAlreadyExists, k.Key)}
		case k.Waits:
			p.Out = submittedAs(p, k.Run, model.HowWaits)
		case k.Run != p.ID:
			p.Out = submittedAs(p, k.Run, model.HowJoined)
		default:
			repeated = append(repeated, p)
		}
	}
	won, err = takeForNew(ctx, q, newPlans)
	return won, repeated, err
}

func takeForNew(ctx context.Context, q *db.Queries, newPlans []*create.Plan) (won []*create.Plan, err error) {
	if len(newPlans) == 0 {
		return nil, nil
	}
	var params db.TakeKeysParams
	isRequested := map[string]bool{}
	for _, p := range newPlans {
		if u := p.Unique; !isRequested[u.Key] {
			isRequested[u.Key] = true
			params.Keys, params.Works = append(params.Keys, u.Key), append(params.Works, u.Work)
			params.Ids, params.Fors = append(params.Ids, p.ID), append(params.Fors, u.For.Microseconds())
		}
	}
	taken, err := q.TakeKeys(ctx, params)
	if err != nil {
		return nil, err
	}
	rows, err := q.KeyHolders(ctx, db.KeyHoldersParams{Keys: params.Keys, Taken: taken})
	if err != nil {
		return nil, err
	}
	holders := make(map[string]*db.KeyHoldersRow, len(rows))
	for i := range rows {
		holders[rows[i].Key] = &rows[i]
	}
	hasWon := make(map[uid.Workflow]bool, len(taken))
	for _, id := range taken {
		hasWon[id] = true
	}
	var keyed db.NoteKeyedParams
	for _, p := range newPlans {
		run := p.ID
		if hasWon[p.ID] {
			won = append(won, p)
		} else {
			run = resolveConflict(p, holders[p.Unique.Key])
			if run == (uid.Workflow{}) {
				continue
			}
		}
		keyed.Ids, keyed.Runs = append(keyed.Ids, p.ID), append(keyed.Runs, run)
		keyed.Keys, keyed.Works = append(keyed.Keys, p.Unique.Key), append(keyed.Works, p.Unique.Work)
	}
	if len(keyed.Ids) > 0 {
		if err := q.NoteKeyed(ctx, keyed); err != nil {
			return nil, err
		}
	}
	return won, markFreeOnFailure(ctx, q, won)
}

// markFreeOnFailure notes which of some new holders lose their keys if they fail.
func markFreeOnFailure(ctx context.Context, q *db.Queries, plans []*create.Plan) error {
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

// resolveConflict answers a submission whose key another run holds, and returns that run if it
// is joined.
func resolveConflict(plan *create.Plan, holder *db.KeyHoldersRow) (joined uid.Workflow) {
	switch {
	case holder == nil, holder.WorkflowID == plan.ID:
		plan.Out = model.Submitted{ID: plan.ID, Err: &KeyTakenError{}}
	case holder.Over:
		plan.Out = model.Submitted{ID: plan.ID, Err: &KeyTakenError{Holder: holder.WorkflowID, Over: true}}
	case holder.WorkflowID == plan.Unique.From:
		plan.Out = model.Submitted{ID: plan.ID, Err: &KeyTakenError{Holder: holder.WorkflowID}}
	case holder.Work != plan.Unique.Work, plan.Unique.Conflict == heddlev1.OnConflict_ON_CONFLICT_REFUSE:
		plan.Out = model.Submitted{ID: plan.ID, Err: fmt.Errorf("%w: %s (%s) holds the unique key %q", model.ErrKeyTaken, holder.WorkflowID, holder.Work, plan.Unique.Key)}
	case plan.Unique.Body != nil, holder.Leaving:
		plan.Out = model.Submitted{ID: plan.ID, Err: &KeyTakenError{Holder: holder.WorkflowID}}
	default:
		plan.Out = submittedAs(plan, holder.WorkflowID, model.HowJoined)
		return holder.WorkflowID
	}
	return joined
}

func submittedAs(p *create.Plan, run uid.Workflow, how string) model.Submitted {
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
	var params db.HoldKeysForParams
	for _, plan := range plans {
		if plan.Unique.For > 0 {
			params.Ids, params.Fors = append(params.Ids, plan.ID), append(params.Fors, plan.Unique.For.Microseconds())
		}
	}
	if len(params.Ids) == 0 {
		return nil
	}
	q := db.New(tx)
	if err := q.HoldKeysFor(ctx, params); err != nil {
		return err
	}
	return markFreeOnFailure(ctx, q, plans)
}

package unique

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// KeyTakenError is the provisional result of a submission that has neither created nor joined a run. Settle resolves
// it after the transaction has committed.
type KeyTakenError struct {
	// Holder is the run that holds the key. It is zero if the key has just changed hands.
	Holder uid.Workflow
	// Expired is true if the holder has ended and the time for which it kept the key is over, so the key can be freed.
	Expired bool
}

func (e *KeyTakenError) Error() string {
	return fmt.Sprintf("the unique key is in use by workflow %s, which may finish at any time", e.Holder)
}

// Take gives each free key to the first plan that wants it. Call it in the transaction that creates the runs.
//
// The caller must create the runs of won. The plans in repeated were submitted before, and the caller creates their
// runs if they are missing. For all other plans, Take sets the result in Out.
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
	for _, plan := range group {
		switch earlier := knownByID[plan.ID]; {
		case earlier == nil:
			newPlans = append(newPlans, plan)
		case earlier.Key != plan.Unique.Key:
			plan.Result = model.Submitted{ID: plan.ID, Err: fmt.Errorf("workflow %s %w with another unique key, %q", plan.ID, model.ErrAlreadyExists, earlier.Key)}
		case earlier.Waits:
			plan.Result = submittedAs(plan, earlier.Run, model.HowWaits)
		case earlier.Run != plan.ID:
			plan.Result = submittedAs(plan, earlier.Run, model.HowJoined)
		default:
			repeated = append(repeated, plan)
		}
	}
	won, err = takeForNew(ctx, q, newPlans)
	return won, repeated, err
}

// takeForNew does the work of Take for submissions that have not been seen before. It records in the table keyed those
// that have won their key or joined its holder.
func takeForNew(ctx context.Context, q *db.Queries, newPlans []*create.Plan) (won []*create.Plan, err error) {
	if len(newPlans) == 0 {
		return nil, nil
	}
	var params db.TakeKeysParams
	isRequested := map[string]bool{}
	for _, plan := range newPlans {
		if u := plan.Unique; !isRequested[u.Key] {
			isRequested[u.Key] = true
			params.Keys = append(params.Keys, u.Key)
			params.Works = append(params.Works, u.Work)
			params.Ids = append(params.Ids, plan.ID)
			params.Fors = append(params.Fors, u.HoldFor.Microseconds())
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
	faults, err := checkHoldersInReach(ctx, q, newPlans, holders, hasWon)
	if err != nil {
		return nil, err
	}
	var keyed db.NoteKeyedParams
	for _, plan := range newPlans {
		if fault := faults[plan]; fault != nil {
			plan.Result = model.Submitted{ID: plan.ID, Err: fault}
			continue
		}
		run := plan.ID
		if hasWon[plan.ID] {
			won = append(won, plan)
		} else {
			run = resolveConflict(plan, holders[plan.Unique.Key])
			if run == (uid.Workflow{}) {
				continue
			}
		}
		keyed.Ids = append(keyed.Ids, plan.ID)
		keyed.Runs = append(keyed.Runs, run)
		keyed.Keys = append(keyed.Keys, plan.Unique.Key)
		keyed.Works = append(keyed.Works, plan.Unique.Work)
	}
	if len(keyed.Ids) > 0 {
		if err := q.NoteKeyed(ctx, keyed); err != nil {
			return nil, err
		}
	}
	return won, markFreeOnFailure(ctx, q, won)
}

// markFreeOnFailure records which of the new holders lose their keys before their time is over if they fail.
func markFreeOnFailure(ctx context.Context, q *db.Queries, plans []*create.Plan) error {
	var ids []uid.Workflow
	for _, p := range plans {
		if p.Unique.FreeOnFailure && p.Unique.HoldFor > 0 {
			ids = append(ids, p.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return q.FreeOnFailure(ctx, ids)
}

// resolveConflict sets the result of a plan that did not get its key. It returns the holder if the plan joins it, and
// otherwise zero.
func resolveConflict(plan *create.Plan, holder *db.KeyHoldersRow) (joined uid.Workflow) {
	if holder == nil || holder.WorkflowID == plan.ID {
		plan.Result = model.Submitted{ID: plan.ID, Err: &KeyTakenError{}}
		return joined
	}
	switch conflict := plan.Unique.ConflictWith(holder.WorkflowID); {
	case holder.Over:
		plan.Result = model.Submitted{ID: plan.ID, Err: &KeyTakenError{Holder: holder.WorkflowID, Expired: true}}
	case conflict.IsRefused(holder.Work == plan.Unique.Work):
		plan.Result = model.Submitted{ID: plan.ID, Err: model.KeyHeldBy(holder.WorkflowID, holder.Work, plan.Unique.Key)}
	case conflict.AsksToReplace(), conflict.MustWait(false, holder.Leaving): // Settle decides under the lock of the key
		plan.Result = model.Submitted{ID: plan.ID, Err: &KeyTakenError{Holder: holder.WorkflowID}}
	default:
		plan.Result = submittedAs(plan, holder.WorkflowID, model.HowJoined)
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

// StartHoldTimes starts the time for which runs hold their keys. It is for the repeated plans of Take whose runs the
// transaction has created: those have waited for their keys until now.
func StartHoldTimes(ctx context.Context, tx pgx.Tx, plans []*create.Plan) error {
	var params db.HoldKeysForParams
	for _, plan := range plans {
		if plan.Unique.HoldFor > 0 {
			params.Ids = append(params.Ids, plan.ID)
			params.Fors = append(params.Fors, plan.Unique.HoldFor.Microseconds())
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

package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// PlannedCards counts the jobs of a planned repair by the cards that Graph returns for the same options. If the request
// asks for no cards, it counts all jobs on one card.
func (v *Views) PlannedCards(ctx context.Context, preview *model.Preview, req *heddlev1.OperationServicePlanRequest) ([]*heddlev1.PlannedCard, error) {
	cards := make(plannedCards, 1)
	params := db.PlannedJobsByRangeParams{ID: preview.Run, RangeStarts: []int32{0}, Decided: preview.Decided}
	cardOfNode, cardOfRange := func(int32) int32 { return 0 }, func(int) int32 { return 0 }
	if req.GetMaxCards() > 0 {
		shown, err := v.loadShownCards(ctx, preview.Run, &heddlev1.GraphRequest{MaxCards: req.GetMaxCards(), HideReplaced: true, MergeBatches: req.GetMergeBatches()})
		if err != nil {
			return nil, err
		}
		cs := shown.cardSet
		cards, params.RangeStarts = make(plannedCards, len(cs.cards)), cs.rangeStarts
		cardOfNode, cardOfRange = cs.cardOf, cs.cardAt
	}
	for _, job := range preview.Jobs {
		var repeats int64
		if job.HasSucceeded {
			repeats = 1
		}
		cards.add(cardOfNode(job.Node), 1, repeats, job.OnlyAfterFailure)
		params.Planned = append(params.Planned, job.Node)
	}
	for _, s := range preview.Selections {
		params.Los = append(params.Los, s.Lo)
		params.His = append(params.His, s.Hi)
		params.Batches = append(params.Batches, s.Batch)
		params.Restarts = append(params.Restarts, s.Restarts)
		params.AfterFailures = append(params.AfterFailures, s.OnlyAfterFailure)
		params.Waitings = append(params.Waitings, s.Waiting)
	}
	counts, err := v.readDB.PlannedJobsByRange(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("count the planned jobs of workflow %s: %w", preview.Run, err)
	}
	for _, c := range counts {
		if c.Range > 0 {
			cards.add(cardOfRange(int(c.Range)-1), c.Jobs, c.Succeeded, c.AfterFailure)
		}
	}
	return slices.DeleteFunc(cards, func(card *heddlev1.PlannedCard) bool { return card == nil }), nil
}

// LeavesFailures reports whether a planned repair leaves a failure in its run that is not tolerated. Such a failure can
// keep the repair's blocked jobs from running.
func (v *Views) LeavesFailures(ctx context.Context, preview *model.Preview) (bool, error) {
	params := db.FailedJobGroupsParams{ID: preview.Run, LastNode: maxNode - 1, Los: []int32{1}}
	for _, job := range preview.Jobs {
		params.Resolved = append(params.Resolved, job.Node)
	}
	for _, s := range preview.Selections {
		params.Los = append(params.Los, s.Lo, s.Hi+1) // so that no group is partly selected
	}
	slices.Sort(params.Los)
	groups, err := v.readDB.FailedJobGroups(ctx, params)
	if err != nil || len(groups) == 0 {
		return false, err
	}
	own, _, err := v.readOwnBatches(ctx, []uid.Workflow{preview.Run})
	if err != nil {
		return false, err
	}
	left := &failures{}
	for _, g := range groups {
		isSelected := slices.ContainsFunc(preview.Selections, func(s model.JobSelection) bool { return s.Has(g.Node, g.Batch) })
		if !isSelected && g.Flags&tables.FlagReplaced == 0 && own[preview.Run].has(g.Batch) && len(left.all) < v.thresholds.MaxFailures {
			left.all = append(left.all, firstOfGroup(uid.Job{Workflow: preview.Run, Node: g.Node}, g.Batch, g.Flags))
		}
	}
	err = left.readTolerance(ctx, v.readDB)
	return slices.ContainsFunc(left.all, func(f failure) bool { return !f.isTolerated }), err
}

// plannedCards is indexed by card, and has nil for those on which nothing would run.
type plannedCards []*heddlev1.PlannedCard

func (cards plannedCards) add(group int32, jobs, repeats int64, onlyAfterFailure bool) {
	if onlyAfterFailure {
		jobs = repeats
	}
	if group == noCard || jobs == 0 {
		return
	}
	if cards[group] == nil {
		cards[group] = &heddlev1.PlannedCard{Group: group, OnlyAfterFailure: true}
	}
	card := cards[group]
	card.Jobs += jobs
	card.Repeats += repeats
	card.OnlyAfterFailure = card.GetOnlyAfterFailure() && onlyAfterFailure
}

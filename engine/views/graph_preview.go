package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// PlannedCards counts the jobs of a planned repair by the cards that Graph returns for the same options.
func (v *Views) PlannedCards(ctx context.Context, preview *model.Preview, req *heddlev1.OperationServicePlanRequest) ([]*heddlev1.PlannedCard, error) {
	shown, err := v.loadCards(ctx, preview.Run, &heddlev1.GraphRequest{MaxCards: req.GetMaxCards(), HideReplaced: true, MergeBatches: req.GetMergeBatches()})
	if err != nil {
		return nil, err
	}
	cs := shown.cardSet
	cards := make(plannedCards, len(cs.cards))
	for _, job := range preview.Jobs {
		var repeats int64
		if job.HasSucceeded {
			repeats = 1
		}
		cards.add(cs.cardOf(job.Node), 1, repeats, job.OnlyAfterFailure)
	}
	params := db.PlannedJobsByRangeParams{ID: preview.Run, RangeStarts: cs.rangeStarts, Decided: preview.Decided}
	for _, s := range preview.Selections {
		params.Los = append(params.Los, s.Lo)
		params.His = append(params.His, s.Hi)
		params.Batches = append(params.Batches, s.Batch)
		params.Restarts = append(params.Restarts, s.Restarts)
		params.AfterFailures = append(params.AfterFailures, s.OnlyAfterFailure)
	}
	counts, err := v.readDB.PlannedJobsByRange(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("count the planned jobs of workflow %s: %w", preview.Run, err)
	}
	for _, c := range counts {
		if c.Range > 0 {
			cards.add(cs.cardAt(int(c.Range)-1), c.Jobs, c.Succeeded, c.AfterFailure)
		}
	}
	return slices.DeleteFunc(cards, func(card *heddlev1.PlannedCard) bool { return card == nil }), nil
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

//go:build slow

package views

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag/dagtest"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// Cards, their counts, their mosaics and their members tell the same, however far
// cards are merged: each node is on one card, in its state.
func TestCardsAgree(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	ctx := context.Background()
	rng := rand.New(rand.NewPCG(11, 12))
	for round := range rounds.Of(6, 12) {
		id := played(t, s, reign, rng, dagtest.Shape{Nodes: 60, Edges: 40, Waits: true}, rng.IntN(40))
		states := allStates(t, s, id)
		if round%3 == 2 {
			// Too large for another layout: what comes now is on a card of its own.
			n := int32(len(states) + 1)
			exec(t, s, `INSERT INTO jobs (workflow_id, run_at, node, route, state, priority, max_attempts, batch) SELECT $1, now(), $2, min(id), 1, 2, 10, 0 FROM routes`, id, n)
			exec(t, s, `UPDATE workflows SET next_node = $2, total = total + 1 WHERE id = $1`, id, s.Views.thresholds.LayoutNodes+2)
			states[n] = heddlev1.State_STATE_AVAILABLE
		}
		for _, maxCards := range []int32{0, 7, 2} {
			w, g, err := s.WorkflowGraph(ctx, id, &heddlev1.GraphRequest{MaxCards: maxCards})
			if err != nil {
				t.Fatal(err)
			}
			seen := map[int32]bool{}
			jobs := &heddlev1.Counts{}
			for _, card := range g.GetCards() {
				checkCard(t, s, id, maxCards, card, w, states, seen)
				if !card.GetIsBatch() {
					addCounts(jobs, card.GetCounts())
				}
			}
			if g.GetMerged() == "" && round%3 != 2 && !proto.Equal(jobs, w.GetJobs()) {
				t.Errorf("round %d: the cards count %v, the workflow %v", round, jobs, w.GetJobs())
			}
			if len(seen) != len(states) {
				t.Errorf("round %d, at most %d cards: %d of %d nodes are on a card", round, maxCards, len(seen), len(states))
			}
			if _, err := s.Mosaic(ctx, id, &heddlev1.MosaicRequest{MaxCards: maxCards, Group: int32(len(g.GetCards()))}); !errors.Is(err, model.ErrInvalid) {
				t.Errorf("a card too many: %v", err)
			}
		}
	}
	if _, err := s.Mosaic(ctx, newID(), &heddlev1.MosaicRequest{}); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("unknown workflow: %v", err)
	}
	alone := lone("mail")
	submitOne(t, s, alone)
	if m, err := s.Mosaic(ctx, alone.ID, &heddlev1.MosaicRequest{}); err != nil || m.GetFirst() != 1 || string(m.GetStates()) != "\x03" {
		t.Errorf("lone job: %v, %v", m, err)
	}
	if m, err := s.Members(ctx, alone.ID, &heddlev1.MembersRequest{}); err != nil || len(m.GetJobs()) != 1 || m.GetNextPageToken() != "" {
		t.Errorf("lone job: %v, %v", m, err)
	}
}

package views

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// someBatch is a batch, or with number 0 a workflow, as a list should show it.
type someBatch struct {
	workflow string
	number   int32
	name     string
	state    heddlev1.State
}

func (b someBatch) String() string { return fmt.Sprintf("%s/%d", b.workflow, b.number) }

// manyGraphs fills a store with workflows and batches in all states, newest
// first and highest number first.
func manyGraphs(t testing.TB, s *opened, rng *rand.Rand) (workflows, batches []someBatch) {
	t.Helper()
	names := []string{"", "a", "b", "100%_"}
	begin := time.Now().Add(-time.Hour)
	roll := func() heddlev1.State {
		return []heddlev1.State{
			heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_FAILED,
			heddlev1.State_STATE_CANCELLED, heddlev1.State_STATE_SKIPPED,
		}[rng.IntN(6)]
	}
	written := func(state heddlev1.State) (row, outcome int16) {
		switch state {
		case heddlev1.State_STATE_BLOCKED:
			return tables.StateBlocked, 0
		case heddlev1.State_STATE_RUNNING:
			return tables.StateReleased, 0
		}
		return tables.StateEnded, 1 << (state - heddlev1.State_STATE_SUCCEEDED)
	}
	for i := range 70 {
		sub := graphOf([]model.NewNode{batch("x"), in(1, job("k")), batch("y"), in(3, job("k"))})
		sub.ID, sub.Name = idAt(begin.Add(time.Duration(i)*time.Second)), names[rng.IntN(len(names))]
		submitOne(t, s, sub)
		w := someBatch{workflow: sub.ID.String(), name: sub.Name}
		w.state = roll()
		state, outcome := written(w.state)
		exec(t, s, `UPDATE workflows SET state = $2, outcome = $3 WHERE id = $1`, sub.ID, state, outcome)
		workflows = append(workflows, w)
		for n := range int32(2) {
			b := someBatch{workflow: w.workflow, number: 1 + 2*n, name: names[1+rng.IntN(len(names)-1)]}
			b.state = roll()
			if rng.IntN(5) == 0 {
				b.state = heddlev1.State_STATE_BLOCKED
			}
			if w.state != heddlev1.State_STATE_RUNNING && b.state == heddlev1.State_STATE_RUNNING {
				b.state = heddlev1.State_STATE_SUCCEEDED // a workflow does not end before its batches
			}
			state, outcome := written(b.state)
			exec(t, s, `UPDATE batches SET state = $3, outcome = $4, name = $5 WHERE workflow_id = $1 AND node = $2`, sub.ID, b.number, state, outcome, b.name)
			batches = append(batches, b)
		}
	}
	slices.Reverse(workflows)
	slices.Reverse(batches)
	return workflows, batches
}

// Lists of workflows and batches show what a look at each shows, in its order, in
// pages of any size.
func TestListsOfGraphs(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	rng := rand.New(rand.NewPCG(21, 22))
	workflows, batches := manyGraphs(t, s, rng)
	for round := range rounds.Of(40, 150) {
		var states []heddlev1.State
		for range rng.IntN(4) {
			states = append(states, heddlev1.State(1+rng.IntN(9)))
		}
		name := ""
		if rng.IntN(3) == 0 {
			name = []string{"a", "b", "100%_", "100", "none"}[rng.IntN(5)]
		}
		within := ""
		if rng.IntN(6) == 0 {
			within = workflows[rng.IntN(len(workflows))].workflow
		}
		fitting := func(all []someBatch, within string) (out []string) {
			for _, b := range all {
				if (len(states) == 0 || slices.Contains(states, b.state)) && (name == "" || b.name == name) && (within == "" || b.workflow == within) {
					out = append(out, b.String())
				}
			}
			return out
		}
		size := int32(1 + rng.IntN(20))
		var got []string
		for token, page := "", 0; page == 0 || token != ""; page++ {
			resp, err := s.Workflows(ctx, &heddlev1.ListRequest{States: states, Name: name, PageSize: size, PageToken: token})
			if err != nil || len(resp.GetWorkflows()) > int(size) {
				t.Fatal(resp, err)
			}
			for _, w := range resp.GetWorkflows() {
				got = append(got, someBatch{workflow: w.GetId()}.String())
			}
			token = resp.GetNextPageToken()
		}
		if want := fitting(workflows, ""); !slices.Equal(got, want) {
			t.Errorf("round %d, workflows %q in %v, pages of %d:\ngot  %v\nwant %v", round, name, states, size, got, want)
		}
		got = nil
		for token, page := "", 0; page == 0 || token != ""; page++ {
			resp, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{States: states, Name: name, WorkflowId: within, PageSize: size, PageToken: token})
			if err != nil || len(resp.GetBatches()) > int(size) {
				t.Fatal(resp, err)
			}
			for _, b := range resp.GetBatches() {
				got = append(got, someBatch{workflow: b.GetWorkflowId(), number: b.GetBatch().GetNode()}.String())
			}
			token = resp.GetNextPageToken()
		}
		if want := fitting(batches, within); !slices.Equal(got, want) {
			t.Errorf("round %d, batches %q of %q in %v, pages of %d:\ngot  %v\nwant %v", round, name, within, states, size, got, want)
		}
	}
}

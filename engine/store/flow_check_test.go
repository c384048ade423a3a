package store

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func endedStep(place int32, name, result string) *heddlev1.Call {
	return &heddlev1.Call{Place: place, Name: name, Type: heddlev1.CallType_CALL_TYPE_STEP, Outcome: heddlev1.Outcome_OUTCOME_SUCCEEDED, Result: []byte(result)}
}

func roundOf(t *testing.T, writes int32, calls ...*heddlev1.Call) model.Round {
	r := model.Round{Writes: writes}
	for _, c := range calls {
		call, err := model.NewCall(c)
		if err != nil {
			t.Fatal(err)
		}
		r.Calls = append(r.Calls, call)
	}
	return r
}

// The store refuses a round that would damage the history, by the short way of a step and by the long one.
func TestRoundsAreCheckedAgainstTheirHistory(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	reopened := endedStep(0, "pay", "")
	reopened.Outcome = 0
	for _, c := range []struct {
		refusal string
		calls   []*heddlev1.Call
	}{
		{`index 0 of the flow's history has the call "pay"`, []*heddlev1.Call{endedStep(0, "ship", "1")}},
		{`"pay" has finished, so its result cannot change`, []*heddlev1.Call{endedStep(0, "pay", "2")}},
		{`"pay" has finished, so its result cannot change`, []*heddlev1.Call{reopened}},
		{`already has a call named "pay"`, []*heddlev1.Call{endedStep(1, "pay", "1")}},
		{`already has a call named "ship"`, []*heddlev1.Call{endedStep(1, "ship", "1"), endedStep(2, "ship", "1")}},
		{"has the index (\"place\") 5, but the next free index in the flow's history is 1", []*heddlev1.Call{endedStep(5, "ship", "1")}},
		{"has the index (\"place\") 3, but the next free index in the flow's history is 2", []*heddlev1.Call{endedStep(1, "pack", "1"), endedStep(3, "ship", "1")}},
		{"would exceed 128 MiB", []*heddlev1.Call{endedStep(1, "ship", strings.Repeat("1", 2000))}},
	} {
		for _, ending := range []model.Ending{model.EndStored, model.EndParked} {
			f := playFlow(t, s, reign)
			f.store(roundOf(t, 0, endedStep(0, "pay", "1")))
			exec(t, s, `UPDATE jobs SET call_bytes = $2 WHERE workflow_id = $1`, f.id, flow.StoredBytes-1000)
			answers, _, err := s.Flush(t.Context(), reign, []model.Finish{f.item(ending, roundOf(t, 1, c.calls...))})
			if err != nil || answers[0].Err == nil || !strings.Contains(answers[0].Err.Error(), c.refusal) {
				t.Errorf("%+v, %v; want a refusal with %q", answers, err, c.refusal)
			}
			// Nothing of it was stored, so the round can go on.
			if stored := f.store(roundOf(t, 1, endedStep(0, "pay", "1"), endedStep(1, "ship", "1"))); stored.MustStop {
				t.Errorf("after %q, the next write is outdated", c.refusal)
			}
			f.has(storedCalls, 2)
		}
	}
}

// A flow that gets further forgets its lost workers, and that it was cut off. Otherwise each of its rounds would have to run alone.
func TestProgressForgetsLosses(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for name, progress := range map[string]func(f *playedFlow){
		"a step": func(f *playedFlow) { f.store(roundOf(t, 0, endedStep(0, "pay", "1"))) },
		"a wait": func(f *playedFlow) { f.park(model.Round{}, &heddlev1.Awaited{Signals: []string{"s"}}) },
	} {
		t.Run(name, func(t *testing.T) {
			f := playFlow(t, s, reign)
			for range 2 {
				lost := finish(f.lease, model.EndLost)
				lost.WillRetry, lost.CutOff = true, true
				f.flush(lost)
				f.lease = f.due(1)
			}
			f.has(`SELECT count(*) FROM jobs WHERE losses = 2 AND flags < 0`, 1)
			progress(f)
			f.has(`SELECT count(*) FROM jobs WHERE losses = 0 AND flags >= 0`, 1)
		})
	}
}

package store

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// drawSteps draws the steps of a write to a flow with count calls. Many of the writes are invalid.
func drawSteps(rt *rapid.T, count int) (steps []*heddlev1.Call) {
	offsets := rapid.SampledFrom([][]int{{0}, {-1, 0}, {-1}, {-2, 0}, {0, 1}, {1}}).Draw(rt, "offsets")
	for _, offset := range offsets {
		place := int32(count + offset)
		if place < 0 {
			continue
		}
		number := rapid.SampledFrom([]int32{place, place, place, 0}).Draw(rt, "name")
		step := openStep(place, fmt.Sprint("step ", number))
		if result := rapid.SampledFrom([]string{"", "1", "22"}).Draw(rt, "result"); result != "" {
			step = endedStep(place, step.GetName(), result)
		}
		steps = append(steps, step)
	}
	return steps
}

// applyWrite is the model: it checks a write against all calls of a flow, and returns the calls afterwards.
func applyWrite(stored, written []*heddlev1.Call) ([]*heddlev1.Call, error) {
	history := flow.History{Count: int32(len(stored)), AtPlace: map[int32]*heddlev1.Call{}, PlaceOf: map[string]int32{}}
	for _, call := range stored {
		history.AtPlace[call.GetPlace()] = call
		history.PlaceOf[call.GetName()] = call.GetPlace()
	}
	if err := history.Check(written, nil, nil); err != nil {
		return stored, tables.Invalid("round: %v", err)
	}
	for _, call := range written {
		if int(call.GetPlace()) == len(stored) {
			stored = append(stored, nil)
		}
		stored[call.GetPlace()] = call
	}
	return stored, nil
}

// Whether the cache is current, stale or empty, the store accepts and refuses the same writes, with the same errors.
func TestCachedChecksAgreeWithTheWholeHistory(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	check(t, func(rt *rapid.T) {
		f := playFlow(t, s, reign)
		var calls []*heddlev1.Call
		var writes int32
		for range 20 {
			switch rapid.IntRange(0, 8).Draw(rt, "event") {
			case 7:
				s.lastReports.takeEntry(reign.Epoch, f.lease.Job)
			case 8:
				calls = calls[:len(calls)/2]
				f.forgetCallsFrom(len(calls))
			}
			steps := drawSteps(rt, len(calls))
			round := roundOf(t, writes, steps...)
			if needsRules := rapid.Bool().Draw(rt, "needs the rules"); needsRules {
				round.Published = []byte("1")
			}
			stale := s.lastReports.reports[f.lease.Job]
			flushed, _, err := s.Flush(t.Context(), reign, []model.Finish{f.item(model.EndStored, round)})
			var refusal error
			calls, refusal = applyWrite(calls, steps)
			if err != nil || fmt.Sprint(flushed[0].Err) != fmt.Sprint(refusal) {
				rt.Fatalf("writing %v: %+v, %v; want the error %v", steps, flushed, err, refusal)
			}
			if refusal == nil {
				writes++
			}
			if stale != nil && rapid.IntRange(0, 4).Draw(rt, "stale") == 4 {
				s.lastReports.put(reign.Epoch, f.lease.Job, stale)
			}
			rows, err := s.queries.CallsOf(t.Context(), db.CallsOfParams{ID: f.id, Node: 1})
			isStored := func(row db.CallsOfRow, want *heddlev1.Call) bool {
				got, err := tables.DecodeCall(row.Body, nil)
				return err == nil && proto.Equal(got, want)
			}
			if err != nil || !slices.EqualFunc(rows, calls, isStored) {
				rt.Fatalf("the flow has %v, %v; want %v", rows, err, calls)
			}
		}
	})
}

// A success that carries the answer of its last step is written completely or not at all.
func TestASuccessChecksItsLastStep(t *testing.T) {
	s := openStore(t)
	f := playFlow(t, s, newReign(t, s))
	f.store(roundOf(t, 0, openStep(0, "pay")))
	stale := s.lastReports.reports[f.lease.Job]
	f.store(roundOf(t, 1, endedStep(0, "pay", "first")))
	s.lastReports.put(f.reign.Epoch, f.lease.Job, stale)
	f.flush(f.item(model.EndSucceeded, roundOf(t, 1, endedStep(0, "pay", "second"))))
	f.has(endOfFlow, 0)
	f.has(`SELECT count(*) FROM calls WHERE position('first' IN body) > 0`, 1)
}

func TestANewCallInheritsNothingFromAForgottenOne(t *testing.T) {
	s := openStore(t)
	f := playFlow(t, s, newReign(t, s))
	sleep := func(readOrder int32) *heddlev1.Call {
		return &heddlev1.Call{
			Name: "sleep", Type: heddlev1.CallType_CALL_TYPE_SLEEP, Outcome: heddlev1.Outcome_OUTCOME_SUCCEEDED, Notes: &heddlev1.CallNotes{ReadOrder: readOrder},
		}
	}
	f.store(roundOf(t, 0, sleep(1)))
	f.forgetCallsFrom(0)
	f.store(roundOf(t, 1, sleep(0)))
	f.has(`SELECT octet_length(notes) FROM calls WHERE place = 0`, 0)
}

// forgetCallsFrom does to the calls what a retry from a call does.
func (f *playedFlow) forgetCallsFrom(place int) {
	exec(f.t, f.s, db.ForgetCallsSQL, []uid.Workflow{f.id}, []int32{topLevelFlowNode}, []int32{int32(place)}, []bool{returnMessages})
}

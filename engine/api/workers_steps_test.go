package api

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// fakeSteps stores what it is given, but for steps of the name "old", which are there.
type fakeSteps struct{ stored []model.Step }

func (f *fakeSteps) Read(_ context.Context, _ uint64, job uid.Job, _ uint64, after string) (model.EarlierSteps, error) {
	return model.EarlierSteps{Steps: []model.Step{{Job: job, Name: after + "1", Result: []byte("7")}}, More: true, Life: 3}, nil
}

func (f *fakeSteps) ReadMany(_ context.Context, _ uint64, leases []raftsched.HeldLease) ([]*model.EarlierSteps, error) {
	return make([]*model.EarlierSteps, len(leases)), nil
}

func (f *fakeSteps) Store(_ context.Context, _ uint64, steps []model.Step) []model.StoredStep {
	f.stored = append(f.stored, steps...)
	answers := make([]model.StoredStep, len(steps))
	for i := range steps {
		answers[i].Verdict = model.Written
		if steps[i].Name == "old" {
			answers[i].Earlier = []byte("8")
		}
	}
	return answers
}

// Each step is answered in its place, and one at fault says what is wrong with it.
func TestStoreStepsAnswersEach(t *testing.T) {
	store := &fakeSteps{}
	s := (&fake{}).workerService()
	s.steps = store
	step := func(name, result string) *heddlev1.StepResult {
		return &heddlev1.StepResult{Lease: &heddlev1.HeldLease{WorkflowId: theID[:], Node: 3, Lease: 77}, Step: &heddlev1.StoredStep{Name: name, Result: []byte(result)}}
	}
	late := step("late", "1")
	late.RanUs = -1
	res, err := s.StoreSteps(t.Context(), connect.NewRequest(&heddlev1.StoreStepsRequest{Session: 11, Steps: []*heddlev1.StepResult{
		step("", "1"), step("new", "1"), step("large", "12345678901"), {Step: &heddlev1.StoredStep{Name: "x"}}, late, step("old", "1"),
	}}))
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, status := range res.Msg.GetStatuses() {
		text += strings.TrimPrefix(status.String(), "REPORT_STATUS_") + " "
	}
	if text != "INVALID DONE INVALID INVALID INVALID DONE " || len(store.stored) != 2 {
		t.Errorf("answers %s, %d stored", text, len(store.stored))
	}
	for i, want := range []string{
		"steps[0].step.name: is empty", "steps[2].step.result: 11 bytes are over the limit of 10", "steps[3].lease.workflow_id: has 0 bytes", "steps[4].ran_us: -1 is negative",
	} {
		if got := res.Msg.GetReasons()[i].GetText(); !strings.Contains(got, want) {
			t.Errorf("reason %d: %q, want %q", i, got, want)
		}
	}
	if earlier := res.Msg.GetEarlier(); len(earlier) != 1 || earlier[0].GetStep() != 5 || string(earlier[0].GetResult()) != "8" {
		t.Errorf("earlier results: %v", earlier)
	}
	read, err := s.ReadSteps(t.Context(), connect.NewRequest(&heddlev1.ReadStepsRequest{Session: 11, Lease: step("", "").GetLease(), After: "a"}))
	if err != nil || !read.Msg.GetMore() || read.Msg.GetLife() != 3 || read.Msg.GetSteps()[0].GetName() != "a1" {
		t.Errorf("read: %v, %v", read, err)
	}
}

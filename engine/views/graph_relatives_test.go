package views

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// An excluded job is skipped, but its edges see a success.
func TestTheEdgesOfAnExcludedJob(t *testing.T) {
	const excluded, failing, reminder, alert, report = 1, 2, 3, 4, 5
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, graphOf([]model.NewNode{job("mail"), job("charge"), job("remind"), job("alert"), job("report")},
		dag.Edge{Parent: excluded, Child: reminder, On: dag.Succeeded}, dag.Edge{Parent: excluded, Child: alert, On: dag.Failed},
		dag.Edge{Parent: excluded, Child: report, On: dag.Succeeded}, dag.Edge{Parent: failing, Child: report, On: dag.Succeeded}))
	if _, _, err := s.LeaveOut(t.Context(), reign, out.ID, model.LeaveOut{Jobs: []dag.ID{excluded}}, nil); err != nil {
		t.Fatal(err)
	}
	mustFlush(t, s, reign, finish(out.Ready[failing-1], model.EndFailed))

	relatives, err := s.Relatives(t.Context(), uid.Job{Workflow: out.ID, Node: excluded})
	if err != nil || len(relatives.GetAfter()) != 3 {
		t.Fatalf("%v, %v", relatives, err)
	}
	for _, child := range relatives.GetAfter() {
		if fires := child.GetNode() != alert; child.GetFired() != fires || child.GetDied() == fires {
			t.Errorf("the edge to %v must fire: %t", child, fires)
		}
	}
	for skipped, cause := range map[int32]int32{alert: excluded, report: failing} {
		explained, err := s.Explain(t.Context(), uid.Job{Workflow: out.ID, Node: skipped})
		if err != nil || !slices.ContainsFunc(explained.GetReasons(), func(r *heddlev1.Reason) bool { return slices.Equal(r.GetNodes(), []int32{cause}) }) {
			t.Errorf("job %d was skipped because of job %d, but the reasons are %v, %v", skipped, cause, explained, err)
		}
	}
}

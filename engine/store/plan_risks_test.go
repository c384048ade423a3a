package store

import (
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

func TestAPlanCountsTheJobsThatMayHaveTakenEffect(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, limit := range []int32{0, 2} { // the members of a large batch are not loaded
		scene := newRetryScene(t, s, reign, "B(a coded worded lost lostemail doubt done)", "a- coded- lost- lostemail- doubt- done+ c:wf", limit)
		for name, failure := range map[string][2]string{"coded": {"EOF", errcode.NoResponse}, "worded": {errtext.CallMayHaveRun}, "done": {errtext.CallMayHaveRun}} {
			_, err := s.mainPool.Exec(t.Context(), `UPDATE finished_jobs SET error = $3, error_codes = $4 WHERE workflow_id = $1 AND name = $2`, scene.id, name, failure[0], failure[1])
			scene.ok(err)
		}
		var plan model.Plan
		_, _, err := s.DryRun(&plan).Retry(t.Context(), reign, scene.id, model.Retry{Nodes: []dag.ID{dag.Root}, IncludeOmitted: true}, nil)
		scene.ok(err)
		if got := plan.Retry; got.MayHaveRun != 3 || got.InDoubt != 2 || got.Rejections != 0 {
			t.Errorf("with the limit %d, the plan has the notes %q", limit, plan.Notes())
		}
	}
}

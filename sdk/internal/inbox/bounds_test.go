package inbox

import (
	"errors"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestBatchOptionsNeedEnginesThatKnowThem(t *testing.T) {
	wf := heddle.NewWorkflow("mailing")
	wf.Batch("emails", heddle.BatchOptions{FailFast: true})
	id, body, err := heddle.Encode(t.Context(), nil, wf)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for level, want := range map[ability.Level]error{ability.Languages: heddle.ErrRefused, ability.Batches: nil} {
		engines := &engineBounds{Engine: bounds.Engine{MaxBody: 1 << 20, MaxNodes: 1000, Level: level}, now: now}
		if err := engines.check(&encodedWork{id: id, idTime: now, body: body}); !errors.Is(err, want) {
			t.Errorf("level %d: got %v, want %v", level, err, want)
		}
	}
}

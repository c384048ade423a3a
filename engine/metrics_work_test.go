package engine

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestAnIncompleteSearchReportsNoZero(t *testing.T) {
	const stuck, closed, noWorker = heddlev1.ProblemType_PROBLEM_TYPE_STUCK, heddlev1.ProblemType_PROBLEM_TYPE_CLOSED, heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER
	var c problemCounter
	now := time.Now()
	c.count(&model.Problems{At: now, All: []*heddlev1.Problem{{Type: stuck, Ongoing: true}, {Type: noWorker, Ongoing: true}}})
	for range 2 {
		counts := c.count(&model.Problems{At: now, UnreadTypes: []heddlev1.ProblemType{stuck, closed}})
		if _, isReported := counts[closed]; counts[stuck] != 1 || counts[noWorker] != 0 || isReported {
			t.Errorf("after an incomplete search, the counts are %v", counts)
		}
	}
	if n, isReported := c.count(&model.Problems{At: now})[stuck]; n != 0 || !isReported {
		t.Errorf("after a complete search, %d stuck flows are counted; reported: %v", n, isReported)
	}
}

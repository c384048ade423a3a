package wire

import (
	"fmt"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/noresult"
)

// maxNoResultBytes is how much is kept of the reason for a missing result.
const maxNoResultBytes = 500

// ResultOf returns what is stored as the result of an attempt, from whichever field of its report is set.
func (l Limits) ResultOf(m *heddlev1.AttemptReport) ([]byte, error) {
	size := len(m.GetResult()) + len(m.GetResultJson())
	switch {
	case m.GetNoResult() != "" && size > 0:
		return nil, Invalid("no_result", "cannot be combined with a result; set only one of them")
	case m.GetNoResult() != "":
		return noresult.Marker(sanitizeText(m.GetNoResult(), maxNoResultBytes)), nil
	case m.GetReplaceLargeResult() && size > l.MaxBody:
		return l.markerForSize(size), nil
	}
	return l.Result(m.GetResult(), m.GetResultJson())
}

// StepResultOf returns what is stored as the result of a job's step, and whether that replaces one which is too large.
func (l Limits) StepResultOf(m *heddlev1.StepResult) (result []byte, replaced bool, err error) {
	result = m.GetStep().GetResult()
	if m.GetReplaceLargeResult() && len(result) > l.MaxBody {
		return l.markerForSize(len(result)), true, nil
	}
	return result, false, l.checkBodySize("step.result", len(result))
}

func (l Limits) markerForSize(size int) []byte {
	return noresult.Marker(fmt.Sprintf("the result has %d bytes, but at most %d are allowed", size, l.MaxBody))
}

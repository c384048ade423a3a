package wire

import (
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
)

// maxNodesOfWaitingRun is the most nodes of a submission that may wait for another run's end.
const maxNodesOfWaitingRun = 10_000

// convertUnique converts the unique key of a submission; nil: it has none.
func convertUnique(s *heddlev1.Submission, id string) (*model.Unique, error) {
	how, from := s.GetOnConflict(), header.TakeOrigin(s)
	if s.GetUnique() == "" {
		if s.GetUniqueFor() != nil {
			return nil, invalid("unique_for", "is set, but unique is empty")
		}
		if how != heddlev1.OnConflict_ON_CONFLICT_UNSPECIFIED {
			return nil, invalid("on_conflict", "is set, but unique is empty")
		}
		if s.GetFreeOnFailure() {
			return nil, invalid("free_on_failure", "is set, but unique is empty")
		}
		return nil, nil
	}
	if err := checkText("unique", s.GetUnique(), maxTextBytes); err != nil {
		return nil, err
	}
	if _, known := heddlev1.OnConflict_name[int32(how)]; !known {
		return nil, invalid("on_conflict", "%d is not a way to treat a conflict", int32(how))
	}
	period, err := Duration("unique_for", s.GetUniqueFor(), math.MaxInt64)
	if err != nil {
		return nil, err
	}
	u := &model.Unique{Key: s.GetUnique(), Work: "workflow " + s.GetName(), For: period, Conflict: how, FreeOnFailure: s.GetFreeOnFailure()}
	if from != "" {
		u.From, err = WorkflowID("headers["+header.Origin+"]", from)
		if err != nil {
			return nil, err
		}
	}
	if s.GetWork() != nil {
		u.Message = s
	}
	if job := s.GetJob(); job != nil {
		u.Work = "job " + job.GetKind()
	} else if job := s.GetFlow(); job != nil {
		u.Work = "flow " + job.GetKind()
	}
	if how != heddlev1.OnConflict_ON_CONFLICT_REPLACE && how != heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN {
		return u, nil
	}
	if n := len(s.GetGraph().GetNodes()); n > maxNodesOfWaitingRun {
		return nil, invalid("on_conflict", "the graph has %d nodes, but one that may have to wait for another run can have at most %d; join the run instead, or divide the graph", n, maxNodesOfWaitingRun)
	}
	s.Id = id // the engine may have chosen it
	u.Body, err = proto.Marshal(s)
	if err != nil {
		return nil, invalid("", "cannot be encoded: %v", err)
	}
	return u, nil
}

package wire

import (
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/rules/uniquekey"
)

// maxNodesOfWaitingRun bounds a submission that may have to wait until the holder of its unique key
// has ended. Such a submission is stored as one encoded message until then.
const maxNodesOfWaitingRun = 10_000

// convertUnique checks and converts the unique key of a submission, and returns nil if it has none.
// id is the id of the submission. In either case, it removes from s the header by which a handler
// names its own run.
func convertUnique(s *heddlev1.Submission, id string) (*model.Unique, error) {
	onConflict := s.GetOnConflict()
	originRun := header.TakeOrigin(s)
	if s.GetUnique() == "" {
		return nil, checkNoUniqueOptions(s)
	}
	if err := checkText("unique", s.GetUnique(), maxTextBytes); err != nil {
		return nil, err
	}
	if _, isKnown := heddlev1.OnConflict_name[int32(onConflict)]; !isKnown {
		return nil, Invalid("on_conflict", "%d is not a valid conflict policy", int32(onConflict))
	}
	period, err := Duration("unique_for", s.GetUniqueFor(), math.MaxInt64)
	if err != nil {
		return nil, err
	}
	unique := &model.Unique{Key: s.GetUnique(), Work: uniquekey.WorkOf(s), HoldFor: period, Conflict: onConflict, FreeOnFailure: s.GetFreeOnFailure()}
	if originRun != "" {
		unique.SubmittingRun, err = WorkflowID("headers["+header.Origin+"]", originRun)
		if err != nil {
			return nil, err
		}
	}
	if s.GetWork() != nil { // the header of a stream has none
		unique.Message = s
	}
	if !uniquekey.BringsContent(onConflict) {
		return unique, nil
	}
	if n := len(s.GetGraph().GetNodes()); n > maxNodesOfWaitingRun {
		return nil, Invalid("on_conflict", "the graph has %d nodes, but can have at most %d, because this conflict policy may make it wait for another run; join the "+
			"existing run instead, or split the graph", n, maxNodesOfWaitingRun)
	}
	s.Id = id // if the engine has chosen the id, the run must get the same one when it starts later
	unique.Body, err = proto.Marshal(s)
	if err != nil {
		return nil, Invalid("", "cannot be encoded: %v", err)
	}
	return unique, nil
}

// checkNoUniqueOptions refuses the options of a unique key in a submission that has no such key.
func checkNoUniqueOptions(s *heddlev1.Submission) error {
	switch {
	case s.GetUniqueFor() != nil:
		return Invalid("unique_for", "is set, but unique is empty")
	case s.GetOnConflict() != heddlev1.OnConflict_ON_CONFLICT_UNSPECIFIED:
		return Invalid("on_conflict", "is set, but unique is empty")
	case s.GetFreeOnFailure():
		return Invalid("free_on_failure", "is set, but unique is empty")
	}
	return nil
}

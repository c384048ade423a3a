package header

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// Origin, on a submission, has the id of the run whose job has sent it. The SDK writes
// it, and the engine takes it out. It is not a field, because engines refuse fields that they do not know.
const Origin = "heddle-submitted-by"

// NeedsOrigin reports whether a submission may be a successor. A job or flow without a unique key may get one from the
// stored defaults of its kind.
func NeedsOrigin(s *heddlev1.Submission) bool {
	return s.GetUnique() != "" || s.GetJob() != nil || s.GetFlow() != nil
}

// PutOrigin notes the run from which a submission comes, if it may be a successor.
func PutOrigin(s *heddlev1.Submission, run string) {
	if !NeedsOrigin(s) {
		return
	}
	if s.Headers == nil {
		s.Headers = map[string]string{}
	}
	s.Headers[Origin] = run
}

// TakeOrigin removes the note and returns it. It is empty if there was none.
func TakeOrigin(s *heddlev1.Submission) (run string) {
	run = s.GetHeaders()[Origin]
	delete(s.GetHeaders(), Origin)
	return run
}

package header

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// Origin, on a submission with a unique key, has the id of the run whose job has sent it. The SDK writes
// it, and the engine takes it out. It is not a field, because engines refuse fields that they do not know.
const Origin = "heddle-submitted-by"

// PutOrigin notes the run from which a submission comes, if it has a unique key.
func PutOrigin(s *heddlev1.Submission, run string) {
	if s.GetUnique() == "" {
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

// Package origin has the header by which a submission with a unique key says that a job of
// some run has sent it. The SDK writes it, and the engine takes it out. It is no field, because
// engines refuse fields that they do not know.
package origin

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// Header has the id of the run.
const Header = "heddle-submitted-by"

// Put notes the run from which a submission comes, if it has a unique key.
func Put(s *heddlev1.Submission, run string) {
	if s.GetUnique() == "" {
		return
	}
	if s.Headers == nil {
		s.Headers = map[string]string{}
	}
	s.Headers[Header] = run
}

// Take removes the note and returns it. It is empty if there was none.
func Take(s *heddlev1.Submission) (run string) {
	run = s.GetHeaders()[Header]
	delete(s.GetHeaders(), Header)
	return run
}

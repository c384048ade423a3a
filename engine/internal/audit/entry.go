// Package audit gathers the entries of the audit that no transaction writes: reads, refusals, logins and some changes.
// It bounds them, stores them once a second, and copies all entries to the log if that is asked for.
//
// The API and the store call a Recorder, from any goroutine. The engine runs its one goroutine, Recorder.Run.
package audit

import (
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// The types of entries. They are stored, and the API uses the same words.
const (
	Change     = "change"     // a command, or a change of a queue, limit, schedule or the like
	Submission = "submission" // work, a message or a signal was sent
	Read       = "read"       // a response had payloads
	Refusal    = "refusal"    // a caller was not known, or lacked a right
	Login      = "login"      // a person has logged in, or a worker has opened a session
)

// Types lists all types of entries.
var Types = []string{Change, Submission, Read, Refusal, Login}

// InDoubt ends the note of a change whose call has failed in a way that leaves its outcome unknown.
const InDoubt = "(may not have taken effect)"

// Ignored marks the note of a signal or decision that its wait has not accepted, and of a duplicate request.
const Ignored = "(ignored)"

// WithTooLate adds to a note why its change came too late, unless why is empty.
func WithTooLate(note, why string) string {
	if why == "" {
		return note
	}
	return strings.TrimSpace(note + " (" + why + ")")
}

// Act says who did what. It never has the data of a run, such as a payload or a unique key, since it outlives the run.
type Act struct {
	Type    string
	Author  string
	Action  string
	Note    string // what it was done to, if that is not a run; or why it was refused
	Address string // where the call came from
}

// Entry is an act as it is stored.
type Entry struct {
	Act
	At    time.Time
	Runs  []uid.Workflow
	Times int64 // above 1 only for refusals that were counted together
}

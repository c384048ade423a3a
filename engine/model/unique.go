package model

import (
	"fmt"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/uniquekey"
	"github.com/heddle-io/heddle/internal/uid"
)

// Unique is the unique key of a submission, with its options. While a run holds the key, no second one starts.
type Unique struct {
	Key string
	// Work names what was submitted: "workflow" and its name, or "job" and its kind. Only a submission of the same
	// work can join the holder.
	Work string
	// HoldFor is the shortest time for which the key is held. If it is 0, the key is held until the run's last job has
	// stopped.
	HoldFor  time.Duration
	Conflict heddlev1.OnConflict // what to do if another run holds the key
	// FreeOnFailure frees the key before that time is over if the run fails or is cancelled.
	FreeOnFailure bool
	// SubmittingRun is the run whose job has made the submission, or zero. If that run holds the key, the submission is its
	// successor.
	SubmittingRun uid.Workflow
	// Body is the encoded submission, if Conflict asks to replace the holder or to run again.
	Body []byte
	// Message is the submission as it arrived. It is stored if the submission has to wait for the end of the holder
	// after all. It is nil for a streamed submission.
	Message *heddlev1.Submission
	// Imported is true if the submission comes from the inbox. Later ones there are not imported until it has its run.
	Imported bool
}

// ConflictWith returns what the submission asks for if holder has its key.
func (u *Unique) ConflictWith(holder uid.Workflow) uniquekey.Conflict {
	return uniquekey.Conflict{OnConflict: u.Conflict, IsSuccessor: u.SubmittingRun == holder}
}

// These are the values of Submitted.How. The API passes them on as they are.
const (
	HowCreated  = "created"  // a new run was created
	HowJoined   = "joined"   // the run that holds the key does the work
	HowReplaced = "replaced" // the submission has taken the place of the holder
	HowWaits    = "waits"    // the run starts when the holder has ended
)

// JoinedError says that the submission ID has no run of its own. It has joined Run, which held its unique key.
type JoinedError struct{ ID, Run uid.Workflow }

func (e *JoinedError) Error() string {
	return fmt.Sprintf("%v: workflow %s was not created: it joined workflow %s, which already held the same unique key", ErrNotFound, e.ID, e.Run)
}

func (e *JoinedError) Unwrap() error { return ErrNotFound }

// WaitsError says that the run ID does not exist yet, because it waits for the end of the holder of its unique key.
type WaitsError struct {
	ID, Holder uid.Workflow
	Key        string
}

func (e *WaitsError) Error() string {
	return fmt.Sprintf("%v: %s", ErrRefused, uniquekey.NotStarted(e.ID.String(), e.Holder.String(), e.Key))
}

func (e *WaitsError) Unwrap() error { return ErrRefused }

// KeyHeldBy returns the ErrKeyTaken of a submission that may not join the holder of its key. work is that of the holder.
func KeyHeldBy(holder uid.Workflow, work, key string) error {
	return fmt.Errorf("%w: %s", ErrKeyTaken, uniquekey.HeldBy(holder.String(), work, key))
}

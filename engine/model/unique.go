package model

import (
	"fmt"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Unique is the key of a submission: while a run holds it, no second one starts.
type Unique struct {
	Key string
	// Work is what joins the holder: "workflow" and its name, or "job" and its kind.
	Work string
	// For is how long it is held at least; 0: until the run's last job has stopped.
	For      time.Duration
	Conflict heddlev1.OnConflict
	// FreeOnFailure: a failure or cancel of the run ends For.
	FreeOnFailure bool
	// From is the run of the job that has submitted it; zero: none. If that run holds the
	// key, this is its successor.
	From uid.Workflow
	// Body is the encoded submission, if Conflict asks to replace the holder or to run again.
	Body []byte
	// Message is the submission, in case it has to wait for the holder's end all the same;
	// nil: it comes in a stream.
	Message *heddlev1.Submission
	// Imported: it comes from the inbox, so nothing behind it there is imported until it has its run.
	Imported bool
}

// How a submission with a unique key got its run, in the words of the API.
const (
	HowCreated  = "created"
	HowJoined   = "joined"
	HowReplaced = "replaced"
	HowWaits    = "waits"
)

// JoinedError: a submission has no run of its own, because another run held its
// unique key. That run answers for it.
type JoinedError struct{ ID, Run uid.Workflow }

func (e *JoinedError) Error() string {
	return fmt.Sprintf("%v: workflow %s was not created: it joined workflow %s", ErrNotFound, e.ID, e.Run)
}

func (e *JoinedError) Unwrap() error { return ErrNotFound }

// WaitsError: a run does not exist yet, because it waits for the one that holds its
// unique key.
type WaitsError struct {
	ID, Holder uid.Workflow
	Key        string
}

func (e *WaitsError) Error() string {
	return fmt.Sprintf("%v: workflow %s has not started: it is waiting for the end of workflow %s, which holds the unique key %q", ErrRefused, e.ID, e.Holder, e.Key)
}

func (e *WaitsError) Unwrap() error { return ErrRefused }

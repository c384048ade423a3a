package heddle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Conflict says what happens to work whose unique key another run holds.
//
// A run that is being cancelled is not joined, unless UniqueFor keeps its key: the work starts
// after it. Work that a handler submits with its context, under the key of its own run,
// always starts after that run.
type Conflict int

const (
	// ConflictJoin creates nothing: Submit returns the run that holds the key. This
	// is the default. Those who joined share the run; if one cancels it, it is
	// cancelled for all.
	ConflictJoin Conflict = iota
	// ConflictRefuse returns ErrAlreadyExists, which names the run.
	ConflictRefuse
	// ConflictReplace cancels the run and takes its place, if none of its jobs has
	// started. Otherwise it joins the run.
	ConflictReplace
	// ConflictRunAgain lets the run finish, and then one more start, with the newest
	// submission. If the key is held longer than the run (UniqueFor), it joins the run.
	ConflictRunAgain
)

// Forever, as UniqueFor, holds a unique key until somebody deletes its run.
const Forever = 100 * 365 * 24 * time.Hour

// once are the settings of work that exists only once.
type once struct {
	key      string
	period   time.Duration
	conflict Conflict
	frees    bool
	byArgs   bool
}

func (o *JobOptions) once() once {
	return once{o.Unique, o.UniqueFor, o.OnConflict, o.FreeOnFailure, o.UniqueByArgs}
}

func (o *WorkflowOptions) once() once {
	return once{o.Unique, o.UniqueFor, o.OnConflict, o.FreeOnFailure, false}
}

var (
	errNotAlone  = errors.New("unique: a unique key or its options are set, but only a workflow, or a job that is submitted on its own, can have a unique key")
	errKeyOfKind = errors.New("unique: Unique is set, or its options without UniqueByArgs, but all jobs of a kind cannot share one key; set UniqueByArgs instead, or give each job its Unique")
)

// inGraph refuses them for a job of a graph.
func (o once) inGraph() error {
	switch {
	case o.byArgs:
		return errors.New("unique: UniqueByArgs is set, but only a workflow, or a job that is submitted on its own, can have a unique key; " +
			"leave it out or, if it is a default of the kind, use a second Kind of the same name without it")
	case o != once{}:
		return errNotAlone
	}
	return nil
}

// putKey is once.put for a job that is submitted on its own.
func (j *Job) putKey(s *heddlev1.Submission) error {
	o := j.opts.once()
	if o.byArgs && o.key != "" {
		return fmt.Errorf("unique %q: set Unique or UniqueByArgs, not both", o.key)
	}
	o.key = j.UniqueKey()
	return o.put(s)
}

// put checks the settings and adds them to a submission.
func (o once) put(s *heddlev1.Submission) error {
	switch {
	case o == once{}:
		return nil
	case o.key == "":
		return errors.New("UniqueFor, OnConflict or FreeOnFailure is set, but Unique is empty; name the key")
	case o.period < 0:
		return fmt.Errorf("unique for %v: must not be negative", o.period)
	case o.conflict < 0 || o.conflict > ConflictRunAgain:
		return fmt.Errorf("on conflict %d: must be ConflictJoin, ConflictRefuse, ConflictReplace or ConflictRunAgain", o.conflict)
	}
	s.Unique, s.UniqueFor, s.OnConflict = o.key, duration(o.period), heddlev1.OnConflict(o.conflict+1)
	s.FreeOnFailure = o.frees
	return checkText("unique", o.key)
}

// mayWait: the engine may have to keep the submission until another run has ended.
func mayWait(s *heddlev1.Submission) bool {
	return s.GetOnConflict() >= heddlev1.OnConflict_ON_CONFLICT_REPLACE
}

// noteOrigin lets the engine know which run has sent a submission with a key, if ctx is that of a handler.
func noteOrigin(ctx context.Context, s *heddlev1.Submission) {
	if s.GetUnique() == "" {
		return
	}
	if a := attempt.From(ctx); a != nil {
		header.PutOrigin(s, a.WorkflowID())
	}
}

// askKeys makes sure, once, that all engines know unique keys: others would pass over
// them.
func (c *Client) askKeys(ctx context.Context, s *heddlev1.Submission) error {
	if s.GetUnique() == "" || c.keys.Load() {
		return nil
	}
	_, err := call(ctx, c, "submit", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		return struct{}{}, e.CheckFeature(ctx, "unique", "unique keys")
	})
	if err == nil {
		c.keys.Store(true)
	}
	return err
}

// Find returns the run that holds a unique key, or else the newest one that had it. It
// returns ErrNotFound if no run is known that had the key.
func (c *Client) Find(ctx context.Context, key string) (*Run, error) {
	res, err := call(ctx, c, "find", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.FindResponse, error) {
		return message(rpc.API(e).Workflows.Find(ctx, connect.NewRequest(&heddlev1.FindRequest{Unique: key})))
	})
	if err != nil {
		return nil, err
	}
	return c.Run(res.GetWorkflowId()), nil
}

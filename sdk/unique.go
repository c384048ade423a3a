package heddle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Conflict is the policy for a submission whose unique key is held by another run.
//
// If that run is being cancelled, the new work starts after it instead of joining it, unless UniqueFor still reserves
// the key. If a handler uses its context to submit work with its own run's key, the new work always starts after that
// run.
type Conflict int

const (
	// ConflictJoin, the default, makes Submit return the existing run instead of creating one. All submitters share
	// that run, so cancelling it affects all of them.
	ConflictJoin Conflict = iota
	// ConflictRefuse makes Submit return ErrAlreadyExists. The error identifies the existing run.
	ConflictRefuse
	// ConflictReplace cancels and replaces the existing run if none of its jobs has started. Otherwise it behaves like
	// ConflictJoin. The cancellation is forced, so the replaced run's Cleanup nodes do not run.
	ConflictReplace
	// ConflictRunAgain starts one more run after the existing run finishes, using the newest submission. If UniqueFor
	// reserves the key beyond the end of the run, it behaves like ConflictJoin.
	ConflictRunAgain
)

// proto returns c as it is sent. ConflictJoin is the zero value, so it is left unset, and a stored default can apply.
func (c Conflict) proto() heddlev1.OnConflict {
	if c == ConflictJoin {
		return heddlev1.OnConflict_ON_CONFLICT_UNSPECIFIED
	}
	return heddlev1.OnConflict(c + 1)
}

// Forever, as the value of UniqueFor, reserves a unique key until its run is deleted.
const Forever = 100 * 365 * 24 * time.Hour

// uniqueOptions are the options about a unique key that jobs and workflows have in common.
type uniqueOptions struct {
	key           string
	period        time.Duration
	conflict      Conflict
	freeOnFailure bool
	// byArgs names the option that makes the key from the arguments. It is empty if there is none.
	byArgs string
}

func (o *JobOptions) uniqueOptions() uniqueOptions {
	return uniqueOptions{key: o.Unique, period: o.UniqueFor, conflict: o.OnConflict, freeOnFailure: o.FreeOnFailure, byArgs: o.keyFromArgsOption()}
}

func (o *WorkflowOptions) uniqueOptions() uniqueOptions {
	return uniqueOptions{key: o.Unique, period: o.UniqueFor, conflict: o.OnConflict, freeOnFailure: o.FreeOnFailure}
}

var (
	errUniqueInGraph = errors.New("unique: a unique key or its options are set, but only a workflow, or a job that is submitted on its own, can have a unique key")
	errKeyOfKind     = errors.New("unique: Unique or a related option is set, but a key in a kind's defaults would make all jobs of that kind duplicates of each other; " +
		"set UniqueByArgs instead, or set Unique on each job")
)

// canBeDefaults reports whether the options can be the defaults of a kind.
func (o uniqueOptions) canBeDefaults() bool {
	return o.key == "" && (o.byArgs != "" || o == uniqueOptions{})
}

// checkInGraph returns an error if any of the options is set, because a job in a graph cannot have a unique key.
func (o uniqueOptions) checkInGraph() error {
	switch {
	case o.byArgs != "":
		return errors.New("unique: " + o.byArgs + " is set, but only a workflow, or a job that is submitted on its own, can have a unique key; " +
			"remove the option or, if it comes from the kind's defaults, use a second Kind that has the same name but omits the option")
	case o != uniqueOptions{}:
		return errUniqueInGraph
	}
	return nil
}

// addUniqueKey adds the unique key of a job that is submitted on its own, and its options, to the job's submission.
func (j *Job) addUniqueKey(s *heddlev1.Submission, codecs payload.Chain) error {
	o := j.opts.uniqueOptions()
	if o.byArgs != "" && o.key != "" {
		return fmt.Errorf("unique %q: set Unique or %s, not both", o.key, o.byArgs)
	}
	o.key = j.UniqueKey()
	if o.byArgs != "" {
		o.key = codecs.UniqueKey(o.key)
	}
	return o.addTo(s)
}

// addTo checks the settings and adds them to a submission.
func (o uniqueOptions) addTo(s *heddlev1.Submission) error {
	switch {
	case o == uniqueOptions{}:
		return nil
	case o.key == "":
		return errors.New("UniqueFor, OnConflict or FreeOnFailure is set, but Unique is empty; set a unique key")
	case o.period < 0:
		return fmt.Errorf("unique for %v: must not be negative", o.period)
	case o.conflict < 0 || o.conflict > ConflictRunAgain:
		return fmt.Errorf("on conflict %d: must be ConflictJoin, ConflictRefuse, ConflictReplace or ConflictRunAgain", o.conflict)
	}
	s.Unique = o.key
	s.UniqueFor = duration(o.period)
	s.OnConflict = o.conflict.proto()
	s.FreeOnFailure = o.freeOnFailure
	return checkText("unique", o.key)
}

// mayBeDeferred reports whether the engine may have to keep a submission until the run that holds its key has ended.
func mayBeDeferred(s *heddlev1.Submission) bool {
	return s.GetOnConflict() >= heddlev1.OnConflict_ON_CONFLICT_REPLACE
}

// noteOrigin lets the engine know which run has sent a submission, if ctx is that of a handler.
func noteOrigin(ctx context.Context, s *heddlev1.Submission) {
	if a := attempt.From(ctx); a != nil {
		header.PutOrigin(s, a.WorkflowID())
	}
}

// Find returns the run that holds a unique key, or else the newest run that held it. It returns ErrNotFound if there is
// no such run.
func (c *Client) Find(ctx context.Context, key string) (*Run, error) {
	var run *Run
	err := c.tryUniqueKey(key, func(stored string) (err error) {
		run, err = c.findStored(ctx, stored)
		return err
	})
	return run, err
}

// findStored is Find for a key in the form in which engines store it.
func (c *Client) findStored(ctx context.Context, key string) (*Run, error) {
	res, err := call(ctx, c, "find", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.FindResponse, error) {
		return messageOf(rpc.API(e).Workflows.Find(ctx, connect.NewRequest(&heddlev1.FindRequest{Unique: key})))
	})
	if err != nil {
		return nil, err
	}
	return c.Run(res.GetWorkflowId()), nil
}

package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/target"
)

// EndedOptions are the settings of a wait for another run.
type EndedOptions struct {
	// Name is the name of the wait in its own workflow. Later jobs read the result by it, with [Kind.Result].
	Name string
	// Path names a job, flow or batch of the other run, such as "load/orders". It may be added to that run later.
	// The wait fails if the run ends without it. Default: the run as a whole.
	Path string
	// Within is how long the wait may last once it is reached. After that it fails. Default: no limit.
	Within time.Duration
}

// Ended returns a node that waits for the end of another run, and needs no worker. It ends with
// the outcome, the result and the error of that run, so you can use it like any other parent.
//
//	orders := wf.Add(heddle.Ended(ordersID, heddle.EndedOptions{Name: "orders"}))
//	wf.Add(Report.Job(day)).After(orders) // its handler calls Import.Result(ctx, "orders")
//
// The id is that of a run, or that of one of its jobs or flows, from [Info.ID]. A workflow or batch
// has no result of its own; to get one, name a job with Path. Without a Path, the wait follows
// a flow through [FlowKind.Again].
//
// The other run may have ended already, or be submitted within [EndedOptions.Within], or else a minute, after the wait is reached.
// After that the wait fails. Cancelling the wait does not cancel the other run. If there are
// several options, the last one counts.
func Ended(id string, opts ...EndedOptions) Job {
	var err error
	if _, ok := target.ParseID(id); !ok {
		err = fmt.Errorf("id %.200q: must be the id of a run or a job; for a unique key, use EndedKey", id)
	}
	return endedJob(&heddlev1.Target{Id: id}, err, opts)
}

// EndedKey is [Ended] for the run that holds a unique key, or else the newest one that had it,
// as in [Client.Find]. The key is looked up once, when the wait is reached. The wait then stays
// with that run, also after a retry.
//
// For UniqueByArgs, pass [Job.UniqueKey]. A [UniqueKeyHasher] hashes every key that ends like those, in a colon and
// 32 hexadecimal digits. If a key of your own does, get its run with Find, and wait for the id.
func EndedKey(key string, opts ...EndedOptions) Job {
	err := checkText("unique key", key)
	if key == "" {
		err = errors.New("unique key: empty; name the key of the run to wait for")
	}
	return endedJob(&heddlev1.Target{Unique: key}, err, opts)
}

// endedJob returns the wait for a target. err is a mistake in the target that Submit is to return, or nil.
func endedJob(t *heddlev1.Target, err error, opts []EndedOptions) Job {
	var o EndedOptions
	if len(opts) > 0 {
		o = opts[len(opts)-1]
	}
	t.Path = o.Path
	w := &heddlev1.WaitSpec{Ended: t}
	if o.Within > 0 && o.Within < Forever {
		w.For = durationpb.New(o.Within)
	}
	return waitJob("ended", w, cmp.Or(err, o.check(t.GetId())), []JobOptions{{Name: o.Name}})
}

func (o EndedOptions) check(id string) error {
	switch {
	case o.Within < 0:
		return fmt.Errorf("within %v: must not be negative", o.Within)
	case o.Path == "":
		return nil
	case strings.Contains(id, "/"):
		return fmt.Errorf("path %q: the id %s names a node already; pass the id of its run", o.Path, id)
	case strings.Contains("/"+o.Path+"/", "//"), !utf8.ValidString(o.Path), strings.ContainsRune(o.Path, 0):
		return fmt.Errorf(`path %q: must be names with "/" between them, such as "load/orders"`, o.Path)
	}
	return nil
}

// SubmitAfter submits a job or flow that starts once the run with this id has succeeded. Its
// handler can read the result of that run under the name "after":
//
//	run, err := client.SubmitAfter(ctx, Thank.Job(user), signupID)
//	account, err := SignUp.Result(ctx, "after") // in the handler of Thank
//
// If the other run does not succeed, the job is skipped. The new run has the job's result, unique
// key and tags, so it can be continued in turn. It is a workflow of the job and [Ended], and
// middleware sees it as one. Build such a workflow yourself to wait for several runs, or for a failure.
func (c *Client) SubmitAfter(ctx context.Context, job Job, id string) (*Run, error) {
	if err := job.check(); err != nil {
		return nil, invalid(err)
	}
	var keyed heddlev1.Submission
	if err := errors.Join(job.checkLone(), job.addUniqueKey(&keyed, codecsFor(ctx, c))); err != nil {
		return nil, invalid(withLocation(fmt.Sprintf("job of kind %q", job.kind), err))
	}
	job.warnIfKeyIgnoresSet(c)
	o := job.Options()
	w := NewWorkflow(strings.ReplaceAll(job.kind, "/", "-"), WorkflowOptions{
		Tags: o.Tags, Unique: keyed.GetUnique(), UniqueFor: o.UniqueFor, OnConflict: o.OnConflict, FreeOnFailure: o.FreeOnFailure,
	})
	o.Name = ""
	o.Unique, o.UniqueByArgs, o.UniqueFor, o.OnConflict, o.FreeOnFailure = "", false, 0, ConflictJoin, false
	o.UniqueByValues = false
	job.opts = &o
	continuation := w.Add(job) // it has to be node 1, as if it had been submitted alone
	continuation.After(w.Add(Ended(id, EndedOptions{Name: target.ShortFormName})))
	return c.Submit(ctx, w)
}

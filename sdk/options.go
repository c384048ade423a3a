package heddle

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/overlay"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/rules/retry"
)

// JobOptions configure a job. A zero field falls back to, in order: earlier JobOptions in the same call, the kind's
// defaults, the defaults stored by [Client.PutKind], and the engine's default. No duration may exceed ten years.
type JobOptions struct {
	// Name is the node's name, which is used in paths. It must be unique in its batch, be at most 200 bytes long, and
	// not contain "/". A job submitted on its own cannot have a name, and ignores its kind's default Name.
	Name string
	// Queue in which the job waits, at most 200 bytes. The default queue is "default". You do not have to create
	// queues.
	Queue string
	// Priority from 1 (first) to 4. Default: the priority of the nearest batch
	// that has one, then the workflow's, then 2.
	Priority int
	// Key is the fairness key, such as a customer ID, of at most 200 bytes. Within a queue and priority, workers are
	// shared fairly among keys, so that one customer's million jobs do not block another customer's ten. All jobs
	// without a key are treated as having the same key.
	Key string
	// Tenant is a second level of fairness above Key, for when your customers have their own customers. Workers are
	// shared among tenants first, then among each tenant's keys. It can be at most 200 bytes long.
	Tenant string
	// Uses lists up to four resources that the job uses, such as "smtp/gmail.com". You do not have to create resources;
	// set limits on them with [Client.PutLimit]. When options are merged, the lists are combined. Key, Tenant and Uses
	// can total at most 400 bytes.
	Uses []string
	// RunAt is the earliest start, by the engine's clock. It must not be before
	// 1970.
	RunAt time.Time
	// Delay postpones the job. It is measured from submission or, if the job has parents, from when the last parent
	// finishes. A retry or dismissal neither shortens nor repeats the delay.
	Delay time.Duration
	// Timeout limits the duration of one attempt, measured on the worker. When it expires, the handler's context is
	// cancelled. If the handler has not returned 10 seconds later, it is abandoned and the attempt fails. By default,
	// there is no timeout.
	//
	// A handler is not abandoned if its job counts towards a [Limit], or if its run holds a unique key or belongs to a
	// schedule that forbids overlap. Such a job stays in the running state until the handler returns or the worker is
	// lost.
	Timeout time.Duration
	// HeartbeatTimeout is how long a running handler may go without calling
	// Progress. Default: none.
	HeartbeatTimeout time.Duration
	// WaitTimeout is how long the job may wait in its queue once it is due. After
	// that it fails. Default: none.
	WaitTimeout time.Duration
	// Deadline limits the total time for all attempts. It is measured from when the job first becomes due, that is,
	// after its parents, Delay and RunAt allow it to start. By default, there is no deadline.
	Deadline time.Duration
	// Retry is the job's retry policy.
	Retry *Retry
	// Tags are labels to filter by, at most 50 of at most 200 bytes each. Merging
	// options combines their tags.
	Tags []string
	// Headers are passed to the handler (Info.Headers, Propagator): at most 64,
	// with keys of at most 200 bytes and values of at most 8 KiB. When options
	// are merged, the last value of a key wins.
	Headers map[string]string
	// Unique, UniqueFor, OnConflict and FreeOnFailure deduplicate jobs; see [WorkflowOptions]. They are allowed only on
	// a job that is submitted on its own, not on a job in a workflow. A kind's defaults cannot set Unique, and can set
	// the other three only together with UniqueByArgs.
	Unique        string
	UniqueFor     time.Duration
	OnConflict    Conflict
	FreeOnFailure bool
	// UniqueByArgs derives the unique key from the job's kind, arguments and Tenant; see [Job.UniqueKey]. Other options,
	// such as the queue, do not affect the key. Set Unique or UniqueByArgs, not both. However, a job's Unique
	// overrides UniqueByArgs in its kind's defaults. A job with a unique key cannot be added to a workflow or started
	// as the child of a flow.
	UniqueByArgs bool
	// UniqueByValues is like UniqueByArgs, but derives the same key as uniqueByArgs in other languages. It takes
	// precedence if both are set.
	//
	// The key ignores time zones, and fields that are empty, 0 or false. If a map has such an entry, as {"apples": 0} or
	// a map[string]struct{} has, the key is that of UniqueByArgs, which other languages do not match.
	UniqueByValues bool
}

// Retry is a retry policy. A zero field falls back to the kind's policy, and then to the default: 10 attempts, with
// delays of attempt^4 + 15 seconds and 20% jitter.
type Retry struct {
	// Attempts is the total number of attempts, from 1 to 1,000. If it is 1, a job that is interrupted by a worker
	// shutdown fails instead of being requeued.
	Attempts int
	// Backoff specifies how the delay changes from attempt to attempt.
	Backoff Backoff
	// Initial is the first delay of Exponential, and every delay of Fixed.
	// Default 1 s. Leave it zero for the other backoffs.
	Initial time.Duration
	// Factor multiplies the delay from one attempt to the next (Exponential), 1
	// to 1,000. Default 2.
	Factor float64
	// Max is the longest delay. Default one day.
	Max time.Duration
	// Delays lists the delays one by one, at most 100; the last one repeats.
	// Backoff is then not needed.
	Delays []time.Duration
	// Jitter is the fraction by which delays vary at random, up to 1. Default
	// 0.2; a negative value turns it off.
	Jitter float64
}

// Backoff specifies how the delays between attempts grow.
type Backoff int

// The backoff strategies. The zero value uses the kind's backoff, or the default.
const (
	// Exponential starts with Retry.Initial; each delay is Retry.Factor times the
	// one before.
	Exponential Backoff = iota + 1
	// Fixed waits Retry.Initial before every attempt but the first.
	Fixed
	// Polynomial waits attempt^4 + 15 seconds. This is the default.
	Polynomial
	// List takes the delays from Retry.Delays.
	List
)

// merge puts the options that are set in p in place of those of o. Tags, uses and headers are added.
// o shares no slice or map with p afterwards, except for the delays of its retry policy.
func (o *JobOptions) merge(p *JobOptions) {
	earlier := *o
	overlay.Onto(o, p)
	if p.RunAt.IsZero() { // with a zone, the zero time is not the zero value
		o.RunAt = earlier.RunAt
	}
	if p.Retry != nil {
		var r Retry
		if earlier.Retry != nil {
			r = *earlier.Retry
		}
		o.Retry = new(r.merge(*p.Retry))
	}
	if len(p.Tags) > 0 {
		o.Tags = slices.Concat(earlier.Tags, p.Tags)
	}
	if len(p.Uses) > 0 {
		o.Uses = slices.Concat(earlier.Uses, p.Uses)
	}
	if len(p.Headers) > 0 {
		o.Headers = make(map[string]string, len(earlier.Headers)+len(p.Headers))
		maps.Copy(o.Headers, earlier.Headers)
		maps.Copy(o.Headers, p.Headers)
	}
}

func (r Retry) merge(p Retry) Retry {
	r.Attempts = cmp.Or(p.Attempts, r.Attempts)
	backoff := p.Backoff
	if backoff == 0 && len(p.Delays) > 0 {
		backoff = List
	}
	if backoff != 0 { // drop the fields that the new backoff does not use, or check would refuse them
		r.Backoff = backoff
		if backoff != List {
			r.Delays = nil
		}
		if backoff != Exponential {
			r.Factor = 0
		}
		if backoff != Exponential && backoff != Fixed {
			r.Initial = 0
		}
	}
	r.Initial = cmp.Or(p.Initial, r.Initial)
	r.Factor = cmp.Or(p.Factor, r.Factor)
	r.Max = cmp.Or(p.Max, r.Max)
	r.Jitter = cmp.Or(p.Jitter, r.Jitter)
	if len(p.Delays) > 0 {
		r.Delays = p.Delays
	}
	return r
}

// check returns all mistakes in the options, joined.
func (o *JobOptions) check() error {
	errs := []error{
		checkName("name", o.Name), checkText("queue", o.Queue), checkText("key", o.Key), checkHeaders(o.Headers), o.lane().Check(),
		checkTags(o.Tags), checkRunAt(o.RunAt), checkPriority(o.Priority),
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{
		{"delay", o.Delay}, {"timeout", o.Timeout}, {"heartbeat timeout", o.HeartbeatTimeout},
		{"wait timeout", o.WaitTimeout}, {"deadline", o.Deadline},
	} {
		if d.value < 0 {
			errs = append(errs, fmt.Errorf("%s %v: must not be negative", d.name, d.value))
		} else if d.value > bounds.Duration {
			errs = append(errs, fmt.Errorf("%s %v: must be at most %v", d.name, d.value, bounds.Duration))
		}
	}
	if o.Retry != nil {
		if o.Retry.Backoff < 0 || o.Retry.Backoff > List {
			errs = append(errs, fmt.Errorf("retry.backoff: %d is not one of Exponential, Fixed, Polynomial and List", o.Retry.Backoff))
		} else if err := errors.Join(retry.Validate(o.Retry.proto()), o.Retry.checkUnusedFields()); err != nil {
			errs = append(errs, err)
		}
	}
	if cmp.Or(errs...) == nil { // Join would move the list to the heap, for every job of a graph
		return nil
	}
	return errors.Join(errs...)
}

func (o *JobOptions) lane() *resource.Lane {
	return &resource.Lane{Key: o.Key, Tenant: o.Tenant, Uses: o.Uses}
}

// checkUnusedFields returns an error for fields that are set although the backoff ignores them.
// Whoever set them expects an effect.
func (r *Retry) checkUnusedFields() error {
	var errs []error
	if r.Initial > 0 && r.Backoff != Exponential && r.Backoff != Fixed {
		errs = append(errs, fmt.Errorf("retry.initial: %v is set, but only the backoffs Exponential and Fixed use it", r.Initial))
	}
	if r.Factor >= 1 && r.Backoff != Exponential {
		errs = append(errs, fmt.Errorf("retry.factor: %g is set, but only the backoff Exponential uses it", r.Factor))
	}
	return errors.Join(errs...)
}

func checkRunAt(at time.Time) error {
	if !at.IsZero() && (at.Unix() < 0 || timestamppb.New(at).CheckValid() != nil) {
		return fmt.Errorf("run at %v: must be from 1970 to 9999", at.Format(time.RFC3339))
	}
	return nil
}

func checkPriority(p int) error {
	if p < 0 || p > 4 {
		return fmt.Errorf("priority %d: must be 1 to 4", p)
	}
	return nil
}

func (r *Retry) proto() *heddlev1.RetryPolicy {
	if r == nil {
		return nil
	}
	p := &heddlev1.RetryPolicy{
		Attempts: int32(min(max(r.Attempts, math.MinInt32), math.MaxInt32)),
		Initial:  duration(r.Initial),
		Factor:   r.Factor,
		Max:      duration(r.Max),
	}
	switch r.Backoff {
	case Exponential:
		p.Backoff = heddlev1.Backoff_BACKOFF_EXPONENTIAL
	case Fixed:
		p.Backoff = heddlev1.Backoff_BACKOFF_FIXED
	case Polynomial:
		p.Backoff = heddlev1.Backoff_BACKOFF_POLYNOMIAL
	case List:
		p.Backoff = heddlev1.Backoff_BACKOFF_LIST
	}
	for _, d := range r.Delays {
		p.Delays = append(p.Delays, durationpb.New(d))
	}
	if r.Jitter != 0 {
		j := max(r.Jitter, 0)
		p.Jitter = &j
	}
	return p
}

// retryOf is the reverse of Retry.proto. It leaves out what the backoff does not use.
func retryOf(p *heddlev1.RetryPolicy) Retry {
	if p == nil {
		return Retry{}
	}
	r := Retry{Attempts: int(p.GetAttempts()), Max: p.GetMax().AsDuration()}
	switch p.GetBackoff() {
	case heddlev1.Backoff_BACKOFF_EXPONENTIAL:
		r.Backoff = Exponential
		r.Initial = p.GetInitial().AsDuration()
		r.Factor = p.GetFactor()
	case heddlev1.Backoff_BACKOFF_FIXED:
		r.Backoff = Fixed
		r.Initial = p.GetInitial().AsDuration()
	case heddlev1.Backoff_BACKOFF_POLYNOMIAL:
		r.Backoff = Polynomial
	case heddlev1.Backoff_BACKOFF_LIST:
		r.Backoff = List
	case heddlev1.Backoff_BACKOFF_UNSPECIFIED:
	}
	for _, d := range p.GetDelays() {
		r.Delays = append(r.Delays, d.AsDuration())
	}
	r.Jitter = p.GetJitter()
	if p.Jitter != nil && r.Jitter == 0 {
		r.Jitter = -1
	}
	return r
}

// duration returns d as it is sent, or nil if it is zero.
func duration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// BatchOptions configure a batch. Zero fields use the inherited or default value.
type BatchOptions struct {
	// Tolerance is how many direct members may fail or be cancelled without
	// making the batch fail. Default: none.
	Tolerance Tolerance
	// Open keeps the batch from finishing until it is sealed (Run.Seal) or cancelled.
	Open bool
	// Priority of members that do not set their own, 1 to 4.
	Priority int
	// FailFast stops the batch as soon as its failures exceed the tolerance, or a producer fails (see [Group.AddFrom]).
	// Waiting members are cancelled, including jobs that are waiting for a retry. Running jobs finish their current
	// attempt and are not retried. Nested batches and flows that have started run to completion, so also set
	// Concurrency to limit how many of them start. The batch fails once all members have finished. Members that can
	// run only after another member has failed, such as a rollback, are not stopped.
	//
	// A job counts as a failure only after its last attempt. A percentage tolerance is checked only once the batch is
	// sealed and its producers have finished. If retrying or dismissing jobs brings the failures back within the
	// tolerance, the stopped members resume.
	FailFast bool
	// Concurrency is the maximum number of direct members (jobs, batches or flows) in progress at once. Zero means no
	// limit. Ready members start in the order in which they were added. Producers and wait nodes are not counted.
	//
	// A member counts as in progress until it finishes, even while it waits for a retry. To stay within a provider's
	// limit, use a [Limit] instead.
	//
	// If Concurrency is set, a node in a nested batch cannot depend on a node outside that nested batch. Put the
	// dependency on the nested batch itself.
	Concurrency int
}

// WorkflowOptions are the settings of a workflow.
type WorkflowOptions struct {
	// Tolerance is how many direct members may fail or be cancelled without
	// making the workflow fail. Default: none.
	Tolerance Tolerance
	// Open keeps the workflow from finishing until it is sealed (Run.Seal) or cancelled.
	Open bool
	// Priority is the default priority, from 1 to 4, for jobs that do not set one or inherit one from a batch. The
	// default is 2.
	Priority int
	// RunAt is the earliest start time for all jobs, on the engine's clock. It must not be before 1970. If a job has
	// its own RunAt, the later time applies. Jobs that are appended later do not inherit it. To start one batch at a
	// different time, set JobOptions.RunAt on its jobs.
	RunAt time.Time
	// Headers for all jobs; a job's own headers take precedence.
	// JobOptions.Headers gives the limits.
	Headers map[string]string
	// Tags are searchable labels for the workflow, such as a customer number. A search for one of them also finds the
	// workflow's jobs. See JobOptions.Tags for the limits.
	Tags []string
	// Tenant is the default of JobOptions.Tenant for all jobs and flows, including those that are added later. Cancelling
	// by this tenant cancels the whole workflow.
	Tenant string
	// ID is the workflow ID, a UUIDv7 string whose timestamp must be within one day of the database's clock. By
	// default, each Submit generates a new ID. Set ID to make Submit idempotent: submitting the same graph again with
	// the same ID has no effect, and submitting a different graph returns ErrAlreadyExists.
	ID string
	// Unique is a deduplication key of at most 200 bytes, such as "order-7". While a run holds the key, no other
	// workflow with that key starts. The run holds the key until its last job stops. A submission can join the existing
	// run only if the workflow names match; otherwise Submit returns ErrAlreadyExists.
	Unique string
	// UniqueFor is the minimum time that the run holds its unique key, measured from the run's creation. See also
	// [Forever].
	UniqueFor time.Duration
	// OnConflict specifies what happens if another run holds the key. With ConflictReplace and ConflictRunAgain, the
	// workflow may have at most 10,000 nodes.
	OnConflict Conflict
	// FreeOnFailure releases the unique key immediately if the run fails or is cancelled. Otherwise, UniqueFor applies
	// regardless of the outcome.
	FreeOnFailure bool
}

// Tolerance is the number or percentage of members that may fail without failing their batch; see [Percent] and
// [Count]. The zero value tolerates no failures.
type Tolerance struct {
	percent float64
	count   int
}

// Percent tolerates the failure of up to p percent, 0 to 100, of the direct
// members of a batch. Skipped members count towards the total.
func Percent(p float64) Tolerance { return Tolerance{percent: p} }

// Count tolerates the failure of up to n members.
func Count(n int) Tolerance { return Tolerance{count: n} }

func (t Tolerance) check() error {
	if t.count < 0 || t.count > 1<<31-1 {
		return fmt.Errorf("tolerance of %d members: must not be negative or above 2,147,483,647", t.count)
	}
	if !(t.percent >= 0 && t.percent <= 100) {
		return fmt.Errorf("tolerance of %v percent: must be 0 to 100", t.percent)
	}
	return nil
}

func (o BatchOptions) check() error {
	return errors.Join(o.Tolerance.check(), checkPriority(o.Priority), checkConcurrency(o.Concurrency))
}

func checkConcurrency(n int) error {
	if n < 0 || n > math.MaxInt32 {
		return fmt.Errorf("concurrency %d: must be 1 to %d, or 0 for no limit", n, math.MaxInt32)
	}
	return nil
}

func (o BatchOptions) proto() *heddlev1.BatchSpec {
	return &heddlev1.BatchSpec{
		ToleranceCount:   int32(o.Tolerance.count),
		TolerancePercent: o.Tolerance.percent,
		Open:             o.Open,
		Priority:         int32(o.Priority),
		FailFast:         o.FailFast,
		Concurrency:      int32(o.Concurrency),
	}
}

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

	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/overlay"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/retry"
)

// JobOptions are the settings of a job. A field that is zero takes its value
// from the options before it, then from the defaults of the kind, then from those that
// [Client.PutKind] has stored, then from the engine's default. No duration may be longer than ten years.
type JobOptions struct {
	// Name of the node: at most 200 bytes, without "/", and unique in its batch.
	// Paths are made of these names. A job submitted on its own has no name; one
	// that its kind has by default is then left out.
	Name string
	// Queue in which the job waits, at most 200 bytes. Default "default". You do
	// not have to create queues.
	Queue string
	// Priority from 1 (first) to 4. Default: the priority of the nearest batch
	// that has one, then the workflow's, then 2.
	Priority int
	// Key says who the job is for, such as a customer; at most 200 bytes. Within a
	// queue and priority the keys share the workers, so that a million jobs of one
	// customer do not hold up ten of another. Jobs without a key count as one key.
	Key string
	// Tenant stands above the key, if your customers have customers of their own:
	// tenants share first, then the keys of each. At most 200 bytes.
	Tenant string
	// Uses names up to four things that the job uses and that are scarce, such as
	// "smtp/gmail.com". You do not have to create them. How many jobs that use one
	// may run at once, [Client.PutLimit] says. Merging options combines their names.
	// Key, Tenant and Uses have at most 400 bytes together.
	Uses []string
	// RunAt is the earliest start, by the engine's clock. It must not be before
	// 1970.
	RunAt time.Time
	// Delay is how long the job waits after its release, which is the Submit or
	// the end of the last of its parents.
	Delay time.Duration
	// Timeout limits one attempt, by the worker's clock: the handler's context ends. If the
	// handler has not returned 10 seconds later, the attempt fails without it. But a job that
	// counts for a limit, or whose run holds a unique key or may not overlap with the next one of
	// its schedule, stays running until its handler returns or its worker is gone. Default: none.
	Timeout time.Duration
	// HeartbeatTimeout is how long a running handler may go without calling
	// Progress. Default: none.
	HeartbeatTimeout time.Duration
	// WaitTimeout is how long the job may wait in its queue once it is due. After
	// that it fails. Default: none.
	WaitTimeout time.Duration
	// Deadline limits all attempts together. It counts from the moment the job is
	// first due: its release plus Delay, or RunAt, whichever is later. Default:
	// none.
	Deadline time.Duration
	// Retry says how often and when a failed job runs again.
	Retry *Retry
	// Tags are labels to filter by, at most 50 of at most 200 bytes each. Merging
	// options combines their tags.
	Tags []string
	// Headers are passed to the handler (Info.Headers, Propagator): at most 64,
	// with keys of at most 200 bytes and values of at most 8 KiB. When options
	// are merged, the last value of a key wins.
	Headers map[string]string
	// Unique, UniqueFor, OnConflict and FreeOnFailure make a job exist only once, as in
	// WorkflowOptions. They are for a job that is submitted on its own, not for one in
	// a graph. The defaults of a kind cannot have Unique, and the others only with UniqueByArgs.
	Unique        string
	UniqueFor     time.Duration
	OnConflict    Conflict
	FreeOnFailure bool
	// UniqueByArgs makes the unique key of the kind and the arguments; see [Job.UniqueKey]. Other
	// options, such as the queue and the tenant, are not part of it. Set Unique or UniqueByArgs, not
	// both; but if UniqueByArgs is a default of the kind, a job's own Unique takes its place. Like any
	// job with a key, such a job is refused in a graph and as the child of a flow.
	UniqueByArgs bool
	// UniqueByValues is like UniqueByArgs, but makes the key that other languages get with uniqueByArgs. A field that is
	// empty, 0 or false counts as left out, also in a map, and the zone of a time does not count. So {"apples": 0} joins
	// {"pears": 0}; if those are different jobs, set Unique instead. If UniqueByArgs is set too, UniqueByValues applies.
	// The members of a set, such as a map[string]struct{}, are empty fields too, so the client logs a warning about one.
	UniqueByValues bool
}

// Retry is a retry policy. A field that is zero takes its value from the policy
// of the kind, then from the default: 10 attempts, with delays of
// attempt^4 + 15 seconds that vary by up to a fifth.
type Retry struct {
	// Attempts is the total number of attempts, 1 to 1,000. With 1, a job that the
	// stop of its worker interrupts fails, instead of beginning again.
	Attempts int
	// Backoff says how the delay changes from attempt to attempt.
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

// Backoff says how the delays between attempts grow.
type Backoff int

// The backoffs. The zero value takes the backoff of the kind, or the default.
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
	var errs []error
	if err := checkName("name", o.Name); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, checkText("queue", o.Queue), checkText("key", o.Key), checkHeaders(o.Headers), o.lane().Check())
	errs = append(errs, checkTags(o.Tags), checkRunAt(o.RunAt))
	if err := checkPriority(o.Priority); err != nil {
		errs = append(errs, err)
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

// BatchOptions are the settings of a batch. Zero fields inherit.
type BatchOptions struct {
	// Tolerance is how many direct members may fail or be cancelled without
	// making the batch fail. Default: none.
	Tolerance Tolerance
	// Open keeps the batch from ending until it is sealed (Run.Seal) or
	// cancelled.
	Open bool
	// Priority of members that do not set their own, 1 to 4.
	Priority int
	// FailFast stops the batch once its failures exceed the tolerance, or a producer
	// fails (see [Group.AddFrom]). Waiting members are cancelled, including jobs that
	// wait for their next attempt. A running job finishes its attempt and gets no other.
	// Inner batches and flows that have begun run to their end, so set Concurrency too if
	// the members are such. The batch fails when all of them have ended.
	//
	// A failure counts after its last attempt. A percentage counts once the batch is
	// sealed and its producers have finished. When a retry or a dismissal brings the
	// failures back within the tolerance, the stopped members continue.
	FailFast bool
	// Concurrency is how many direct members may be under way at once, whether they are
	// jobs, batches or flows. Zero means no limit. Of the members that are ready, the one
	// that was added first begins. Producers and waits are not counted.
	//
	// A member keeps its place until it ends, also between its attempts. To keep to the
	// limit of a provider, use a [Limit] instead. A node inside an inner batch cannot wait
	// for a node outside that batch; let the inner batch itself wait.
	Concurrency int
}

// WorkflowOptions are the settings of a workflow.
type WorkflowOptions struct {
	// Tolerance is how many direct members may fail or be cancelled without
	// making the workflow fail. Default: none.
	Tolerance Tolerance
	// Open keeps the workflow from ending until it is sealed (Run.Seal) or
	// cancelled.
	Open bool
	// Priority of jobs that get none from their own options or from a batch, 1 to
	// 4. Default 2.
	Priority int
	// RunAt is the earliest start of all jobs, by the engine's clock, as if each of
	// them had this RunAt or its own, whichever is later. Jobs that are appended
	// later have only their own. It must not be before 1970. To start a batch at
	// another time than the rest, set JobOptions.RunAt of its jobs.
	RunAt time.Time
	// Headers for all jobs; a job's own headers take precedence.
	// JobOptions.Headers gives the limits.
	Headers map[string]string
	// Tags are labels by which people find the workflow, such as a customer's
	// number. Its jobs do not get them. JobOptions.Tags gives the limits.
	Tags []string
	// ID is the id of the workflow, a UUIDv7 as text. Its time must be within a
	// day of the database's clock. By default every Submit gets a new id. Set ID
	// to make Submit safe to repeat: submitting the same graph again with the
	// same id changes nothing, and another graph with that id returns
	// ErrAlreadyExists.
	ID string
	// Unique is a key of at most 200 bytes, such as "order-7". While a run holds it, no
	// second workflow with that key starts. A run holds its key until its last job has
	// stopped. Only workflows of the same name join it; for others the key is taken,
	// and Submit returns ErrAlreadyExists.
	Unique string
	// UniqueFor is how long the run holds the key at least, from its creation on; see
	// [Forever].
	UniqueFor time.Duration
	// OnConflict says what happens if another run holds the key. With ConflictReplace
	// and ConflictRunAgain, the workflow may have at most 10,000 nodes.
	OnConflict Conflict
	// FreeOnFailure frees the key at once if the run fails or is cancelled. Without it,
	// UniqueFor holds the key however the run ends.
	FreeOnFailure bool
}

// Tolerance is a number or a share of members; see [Percent] and [Count]. The
// zero value tolerates no failures.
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

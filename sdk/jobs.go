package heddle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// JobFilter selects jobs, like the search box on the admin page. A job must match every field that is set. Zero fields
// are ignored, so validate external input before you retry or cancel jobs: an empty Tenant, for example, matches all
// tenants.
type JobFilter struct {
	// States selects jobs that are in any of these states.
	States []State
	// Kind is the job kind. For a flow, use "flow:<name>".
	Kind string
	// Queue, Name, Key and Tenant match the corresponding fields of [JobOptions].
	Queue, Name, Key, Tenant string
	// Tag selects jobs that have this tag or whose workflow has it, and Uses selects jobs that use this resource.
	Tag, Uses string
	// Unique is the unique key of a job or a flow that was submitted on its own.
	Unique string
	// ID selects one job by its ID; see [JobStatus] and [Info.ID].
	ID string
	// WorkflowID is the ID of the job's run.
	WorkflowID string
	// Batch selects the direct members of the batch or flow with this node number (BatchStatus.Node). It needs
	// WorkflowID.
	Batch int
	// Error selects jobs whose last error contains all of these words, ignoring case.
	Error string
	// ErrorLike is an error pattern, as the admin page shows it after "like:". In the pattern, "…" matches the parts
	// that vary between jobs.
	ErrorLike string
	// Args selects jobs that contain this text in the first 64 KiB of their serialized arguments, ignoring case.
	// Arguments encoded by a [Codec] cannot be searched. The search returns ErrDenied if the engine hides payloads from
	// the caller.
	Args string
	// From (inclusive) and To (exclusive) filter by the submission time of the job's run.
	From, To time.Time
	// EndedFrom and EndedTo filter by the time at which the job finished. Unfinished jobs do not match.
	EndedFrom, EndedTo time.Time
	// Mark selects flows with this compensation status. MarkOpen selects flows whose compensation status needs
	// attention. Stuck selects stuck flows.
	Mark            Mark
	MarkOpen, Stuck bool
	// At selects unfinished flows by the name of their current call, and WaitingFor by what they are waiting for. See
	// [Standing].
	At         string
	WaitingFor WaitingFor
	// StandingFrom (inclusive) and StandingTo (exclusive) select unfinished flows by when they reached their current
	// call.
	StandingFrom, StandingTo time.Time
	// Undoing, if not nil, selects unfinished flows by whether they are running their undo functions.
	Undoing *bool
	// MailboxFilling selects unfinished flows whose mailbox is at least half full for any signal.
	MailboxFilling bool
	// CutOff selects jobs and flows that had a lost, timed-out or interrupted attempt, even if they later succeeded.
	// They may have done some work twice.
	CutOff bool
	// Resolved, if true, selects the failed and cancelled jobs that a person has resolved. If false, it selects all
	// other jobs. Set it to false in a script that retries failures, so that the script skips jobs that were handled
	// manually.
	//
	// A job is resolved when someone gives up on it, cancels it individually, or dismisses its compensation status
	// (mark). The same actions on an enclosing batch or flow also resolve it. A retry makes it unresolved again.
	Resolved *bool
	// OpenAt selects the jobs and flows that were unfinished at this time, in runs that had already been submitted.
	OpenAt time.Time
	// All allows bulk operations such as [Client.RetryJobs] and [Client.CancelJobs] to use an otherwise empty filter,
	// which selects every job.
	All bool
}

// JobStatus is a snapshot of a job.
type JobStatus struct {
	// ID is the ID of the job, as in [Info.ID]. Pass WorkflowID to [Client.Run] to reach its run.
	ID, WorkflowID string
	// Node is the job's number in its workflow. Batch is the number of the enclosing batch, or 0 for the root.
	Node, Batch int
	// Workflow is the name of the workflow. A job that was submitted on its own has none.
	Workflow          string
	Name, Kind, Queue string
	State             State
	Priority          int
	Key, Tenant       string
	Tags, Uses        []string
	// Unique is the unique key of a job or a flow that was submitted on its own.
	Unique string
	// LiveRun is the ID of the latest run if the job is a flow that continued as new; see [Status].
	LiveRun string
	// Args are the arguments as JSON. They are nil if the job has none, or if the engine hides payloads from the caller.
	// If the client's codecs cannot decode them, Args is a JSON array that starts with "heddle_codec".
	Args json.RawMessage
	// Attempt is the number of attempts used so far. MaxAttempts does not limit how often a flow is replayed.
	Attempt, MaxAttempts int
	// Error is the error of the last attempt, if the job is waiting for a retry or finished without succeeding. For a
	// job that is held back (throttled), it may give the reason.
	Error string
	// RunAt is when the job or its next attempt is due. StartedAt is zero until the job starts, and FinishedAt until it
	// finishes. CreatedAt is when the job was submitted or added, and is zero if a release before 0.11.0 has added it.
	CreatedAt, RunAt, StartedAt, FinishedAt time.Time
	// Mark is the compensation status of a failed or cancelled flow, and MarkReason explains it. MarkOpen is true if
	// the status needs attention and has not been dismissed.
	Mark       Mark
	MarkReason string
	MarkOpen   bool
	// Handled is true if the job is an unsuccessful call of a flow, and the flow continued past it. Such a job cannot
	// be retried individually.
	Handled bool
	// Stuck is nil unless the job is a flow that is stuck.
	Stuck *Stuck
	// Standing is nil unless the job is a flow that has not finished.
	Standing *Standing
}

// jobsPage is how many jobs are asked for at once. The engine sends fewer if their arguments are large.
const jobsPage = 200

// Jobs iterates over the jobs that match the filter, both standalone jobs and jobs in workflows. They are ordered by
// run, newest first. If the filter selects only failed, cancelled or skipped jobs and does not specify a run, the most
// recently finished jobs come first instead.
//
// Results are fetched page by page as you iterate. The pages are not a consistent snapshot, so a job that changes
// during the iteration may be missed. A search by Error or Args may scan the whole history; set From to limit it. An
// error ends the iteration.
func (c *Client) Jobs(ctx context.Context, f JobFilter) iter.Seq2[*JobStatus, error] {
	return func(yield func(*JobStatus, error) bool) {
		filter, err := f.proto()
		if err != nil {
			yield(nil, fmt.Errorf("list jobs: %w", invalid(err)))
			return
		}
		if err := c.resolveUniqueKey(ctx, filter.Unique); err != nil {
			yield(nil, err)
			return
		}
		req := &heddlev1.JobServiceListRequest{Filter: filter, WithArgs: true, PageSize: jobsPage}
		for {
			res, err := c.listJobs(ctx, "list jobs", req)
			if err != nil {
				yield(nil, err)
				return
			}
			if req.GetPageToken() == "" && len(res.GetJobs()) == 0 {
				c.warnIfKindLacksPrefix(ctx, "list jobs", filter)
			}
			for _, j := range res.GetJobs() {
				if !yield(jobStatusOf(j), nil) {
					return
				}
			}
			req.PageToken = res.GetNextPageToken()
			if req.PageToken == "" {
				return
			}
		}
	}
}

// warnIfKindLacksPrefix explains a filter that matches nothing because its Kind is the bare name of a flow kind.
func (c *Client) warnIfKindLacksPrefix(ctx context.Context, op string, filter *heddlev1.JobFilter) {
	list := func(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
		return c.listJobs(ctx, op, req)
	}
	if ctx != nil && flow.LacksPrefix(ctx, filter, list) { // call reports a nil context
		c.cfg.Logger.Warn("the filter matches nothing, because its Kind names a flow without the prefix", "call", op,
			"hint", fmt.Sprintf("set JobFilter.Kind to %q", flow.Prefix+filter.GetKind()))
	}
}

func jobStatusOf(j *heddlev1.Job) *JobStatus {
	s := &JobStatus{
		ID: j.GetId(), WorkflowID: j.GetWorkflowId(), Node: int(j.GetNode()), Batch: int(j.GetBatch()), Workflow: j.GetWorkflow(),
		Name: j.GetName(), Kind: j.GetKind(), Queue: j.GetQueue(), State: stateOf(j.GetState()), Priority: int(j.GetPriority()),
		Key: j.GetKey(), Tenant: j.GetTenant(), Tags: j.GetOptions().GetTags(), Uses: j.GetUses(), Unique: j.GetUnique(), LiveRun: j.GetLiveRun(),
		Attempt: int(j.GetAttempt()), MaxAttempts: int(j.GetMaxAttempts()), Error: j.GetError(),
		CreatedAt: timeOf(j.GetCreatedAt()), RunAt: timeOf(j.GetRunAt()), StartedAt: timeOf(j.GetStartedAt()), FinishedAt: timeOf(j.GetFinishedAt()),
		Mark: markOfStatus(j), MarkReason: j.GetMarkReason(), MarkOpen: j.GetMarkOpen(), Stuck: stuckOf(j.GetStuck()), Handled: j.GetHandled(),
		Standing: standingOf(j.GetStanding()),
	}
	if len(j.GetArgs()) > 0 {
		s.Args = j.GetArgs()
	}
	return s
}

// proto returns the filter as it is sent. The engine checks lengths and ids.
func (f *JobFilter) proto() (*heddlev1.JobFilter, error) {
	var errs []error
	text := func(field, value string) *string {
		if value == "" {
			return nil
		}
		if strings.ToValidUTF8(value, "") != value {
			errs = append(errs, fmt.Errorf("%s %q: must be UTF-8", field, value))
		}
		return &value
	}
	timestamp := func(t time.Time) *timestamppb.Timestamp {
		if t.IsZero() {
			return nil
		}
		return timestamppb.New(t)
	}
	m := &heddlev1.JobFilter{
		Kind: text("Kind", f.Kind), Queue: text("Queue", f.Queue), Name: text("Name", f.Name), Key: text("Key", f.Key), Tenant: text("Tenant", f.Tenant),
		Tag: text("Tag", f.Tag), Uses: text("Uses", f.Uses), Unique: text("Unique", f.Unique), Id: text("ID", f.ID), WorkflowId: text("WorkflowID", f.WorkflowID),
		Error: text("Error", f.Error), ErrorGroup: text("ErrorLike", f.ErrorLike), Args: text("Args", f.Args),
		From: timestamp(f.From), To: timestamp(f.To), EndedFrom: timestamp(f.EndedFrom), EndedTo: timestamp(f.EndedTo), MarkOpen: f.MarkOpen, Stuck: f.Stuck,
		At: text("At", f.At), StandingFrom: timestamp(f.StandingFrom), StandingTo: timestamp(f.StandingTo), Undoing: f.Undoing,
		MailboxFilling: f.MailboxFilling, CutOff: f.CutOff, Resolved: f.Resolved, OpenAt: timestamp(f.OpenAt),
	}
	waitingFor, err := waitingForCondition(f.WaitingFor)
	m.WaitingFor = waitingFor
	errs = append(errs, err)
	mark, err := markCondition(f.Mark)
	m.Mark = mark
	errs = append(errs, err)
	for _, s := range f.States {
		state := heddlev1.State(heddlev1.State_value["STATE_"+strings.ToUpper(string(s))])
		if s == "" || stateOf(state) != s {
			errs = append(errs, fmt.Errorf("states: %q is not a state; use a constant such as StateFailed", s))
		}
		m.States = append(m.States, state)
	}
	switch {
	case f.Batch < 0 || f.Batch > math.MaxInt32:
		errs = append(errs, fmt.Errorf("batch: %d is not the node number of a batch; take it from BatchStatus.Node", f.Batch))
	case f.Batch > 0:
		m.Batch = new(int32(f.Batch))
	}
	return m, errors.Join(errs...)
}

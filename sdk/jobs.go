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

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// JobFilter selects jobs, as the search line of the admin page does. A job must match every field
// that is set. A field that is zero is no condition, so check a value that comes from outside, such as a
// tenant, before you retry or cancel by it.
type JobFilter struct {
	// States of which the job has one.
	States []State
	// Kind of the job. That of a flow is "flow:" and its name.
	Kind string
	// Queue, Name, Key and Tenant are those of the job's options.
	Queue, Name, Key, Tenant string
	// Tag is one of the job's tags, and Uses one of the things that it uses.
	Tag, Uses string
	// Unique is the unique key of a job or a flow that was submitted on its own.
	Unique string
	// ID is that of one job, as in [JobStatus] and [Info.ID].
	ID string
	// WorkflowID is the id of the job's run.
	WorkflowID string
	// Batch is the number of the batch or flow that the job is directly in, as in
	// BatchStatus.Node. It needs WorkflowID.
	Batch int
	// Error has words that are all in the job's last error, in upper or lower case.
	Error string
	// ErrorLike is a cause of failures as the admin page writes it after "like:", with "…" for
	// what differs between jobs.
	ErrorLike string
	// Args is a text in the first 64 KiB of the encoded arguments, in upper or lower case. It
	// returns ErrDenied for a caller from whom the engine hides payloads. It cannot see into what a [Codec] has changed.
	Args string
	// From and To bound the time at which the job's run was submitted: From is included, To is not.
	From, To time.Time
	// EndedFrom and EndedTo bound the time at which the job ended. Jobs that have not ended do not match.
	EndedFrom, EndedTo time.Time
	// Mark selects the flows with this mark, MarkOpen those whose mark is a problem, and Stuck those that are stuck.
	Mark            Mark
	MarkOpen, Stuck bool
	// At selects the open flows that stand at the call of this name, and WaitingFor those that wait for this. See [Standing].
	At         string
	WaitingFor WaitingFor
	// StandingFrom and StandingTo select open flows by the time at which they came to their call: From is included, To is not.
	StandingFrom, StandingTo time.Time
	// Undoing, unless it is nil, selects the open flows that are undoing their work, or those that are not.
	Undoing *bool
	// MailboxFilling selects the open flows in whose mailbox a signal takes at least half of its room.
	MailboxFilling bool
	// CutOff selects the jobs and flows of which an attempt was lost, timed out or was interrupted, also if they have
	// succeeded since. They may have done work twice.
	CutOff bool
	// Resolved selects only the failed and cancelled jobs that a person has resolved or, if it is false, only other jobs. A job is
	// resolved if somebody has given it up, cancelled it individually or dismissed its mark, or has done so to a batch or flow around it.
	// A retry clears that. Set it to false in a script that retries failures, so that it does not repeat what was done by hand.
	Resolved *bool
	// OpenAt selects the jobs and flows whose run had been submitted at this time, and that had not ended.
	OpenAt time.Time
	// All lets [Client.RetryJobs], [Client.CancelJobs] and the other changes of many jobs take a filter in which no other field is
	// set, and which therefore selects every job.
	All bool
}

// JobStatus is a snapshot of a job.
type JobStatus struct {
	// ID is the id of the job, as in [Info.ID]. Pass WorkflowID to [Client.Run] to reach its run.
	ID, WorkflowID string
	// Node is the job's number in its workflow, and Batch that of the batch around it; 0 is the root.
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
	// LiveRun is set for a flow that has begun anew, as in [Status].
	LiveRun string
	// Args are the encoded arguments. They are nil if the job has none, if the engine hides payloads from the
	// caller, or if it is of a release that lists no arguments. If the client's codecs cannot decode them, they
	// are a JSON array that begins with "heddle_codec".
	Args json.RawMessage
	// Attempt is the number of attempts that have counted so far. MaxAttempts does not limit the rounds of a flow.
	Attempt, MaxAttempts int
	// Error is that of the last attempt, if the job is retryable or has ended without succeeding. That of a job
	// that is held back may say why.
	Error string
	// RunAt is when the job is due, or its next attempt. StartedAt and FinishedAt are zero until then.
	CreatedAt, RunAt, StartedAt, FinishedAt time.Time
	// Mark says what became of the work of a flow that has ended without success, and MarkReason says why.
	// MarkOpen is true while the mark is a problem that nobody has dismissed.
	Mark       Mark
	MarkReason string
	MarkOpen   bool
	// Handled is true for a call that has not succeeded, if its flow has gone on after it. It cannot be retried alone.
	Handled bool
	// Stuck is nil unless the job is a flow that is stuck.
	Stuck *Stuck
	// Standing is nil unless the job is a flow that has not ended.
	Standing *Standing
}

// jobsPage is how many jobs are asked for at once. The engine sends fewer if their arguments are large.
const jobsPage = 200

// Jobs iterates over the jobs that match the filter, whether they are part of a workflow or were submitted on
// their own. Those of the newest run come first. If the filter asks only for failed, cancelled or skipped
// jobs, and names no run, those that ended last come first.
//
// The engine is asked for one page after the other, as far as you iterate. The pages are not one snapshot, so a
// job that changes meanwhile may be left out. A search by Error or Args may read the whole
// history: bound it with From. An error ends the iteration.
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
		errs = append(errs, fmt.Errorf("batch: %d is not the number of a batch; take it from BatchStatus.Node", f.Batch))
	case f.Batch > 0:
		m.Batch = new(int32(f.Batch))
	}
	return m, errors.Join(errs...)
}

package views

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound what is shown of a flow.
const (
	defaultFlowItems   = 100 // calls of a response, and messages
	maxFlowItems       = 1000
	maxShownValueBytes = 1000 // of each result or message, unless the request asks for only one
	maxShownErrorBytes = 2000
	maxCallsNamed      = 3 // a sentence about more calls gives only their number
)

// flowLimit checks the number of calls or messages that a request asks for. It returns that
// number, and how many bytes of each value to show.
func flowLimit(field string, asked int32) (rows, maxBytes int32, err error) {
	switch {
	case asked < 0 || asked > maxFlowItems:
		return 0, 0, tables.Invalid("%s is %d, must be 1 to %d", field, asked, maxFlowItems)
	case asked == 1:
		return 1, math.MaxInt32, nil
	}
	return cmp.Or(asked, defaultFlowItems), maxShownValueBytes, nil
}

// Flow returns a flow with its latest calls and messages.
func (v *Views) Flow(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest) (*heddlev1.FlowServiceGetResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.readJobRow(ctx, id)
	if err != nil {
		return nil, err
	}
	if row.Flags&tables.FlagFlow == 0 {
		return nil, fmt.Errorf("%w: job %s is not a flow", model.ErrNotFound, id)
	}
	head, err := v.readDB.ViewFlow(ctx, db.ViewFlowParams{ID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	resp := &heddlev1.FlowServiceGetResponse{
		Stopping:   row.State != tables.StateEnded && row.Flags&(tables.FlagStopping|tables.FlagCancelled) != 0,
		TotalCalls: head.Calls,
		Unreached:  int32(len(head.Unreached)),
		Unread:     head.Unread,
		Published:  head.Published != nil,
		State:      head.Published,
		Args:       head.Args,
		FirstRun:   head.Origin,
		NextRun:    head.ContinuedBy,
	}
	resp.Job, err = v.jobFromRow(ctx, row, now)
	if err != nil {
		return nil, err
	}
	if err := v.showTroubles(ctx, resp.Job); err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	if row.State == tables.StateBlocked && row.Flags&tables.FlagParked != 0 {
		wait, err := v.readFlowWait(ctx, row, now)
		if err != nil {
			return nil, fmt.Errorf("flow %s: %w", id, err)
		}
		resp.Waiting = wait.text
		resp.Signals = wait.signals
	}
	if err := v.showFlowCalls(ctx, id, req, head.Unreached, resp, now); err != nil {
		return nil, err
	}
	if err := v.showFlowMessages(ctx, id, req, head.Passed, resp); err != nil {
		return nil, err
	}
	resp.UnreadSignals, err = v.readUnreadSignals(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := v.showWorkflows(ctx, []jobRow{*row}, []*heddlev1.Job{resp.Job}); err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	resp.LastRun = resp.Job.GetLiveRun()
	resp.PreviousRun, err = v.previousRun(ctx, id.Workflow, resp.FirstRun)
	if err != nil {
		return nil, fmt.Errorf("run before flow %s: %w", id, err)
	}
	if row.State != tables.StateEnded && row.Batch >= 0 {
		resp.InnerFlows, err = v.innerFlows(ctx, id, []byte{})
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// previousRun returns the run that Again has continued with this one, or "". firstRun is "" for the first run itself.
func (v *Views) previousRun(ctx context.Context, id uid.Workflow, firstRun string) (string, error) {
	if firstRun == "" {
		return "", nil
	}
	first, err := tables.ParseWorkflowID(firstRun)
	if err != nil {
		return "", err
	}
	before, err := v.readDB.PreviousRun(ctx, db.PreviousRunParams{ID: id, FirstRun: first})
	if err != nil || len(before) == 0 {
		return "", err
	}
	return before[0].String(), nil
}

// showFlowCalls adds a page of a flow's calls to the response. unreached has the places of the stored
// calls that lie ahead of the flow's last round.
func (v *Views) showFlowCalls(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest, unreached []int32, resp *heddlev1.FlowServiceGetResponse, now time.Time) error {
	limit, maxBytes, err := flowLimit("max_calls", req.GetMaxCalls())
	if err != nil {
		return err
	}
	rows, err := v.readDB.ViewCalls(ctx, db.ViewCallsParams{
		ID:      id.Workflow,
		Node:    id.Node,
		Before:  cmp.Or(req.GetCallsBefore(), math.MaxInt32),
		MaxRows: limit,
		Bytes:   maxBytes,
	})
	if err != nil {
		return fmt.Errorf("calls of flow %s: %w", id, err)
	}
	byPlace := map[int32]*heddlev1.FlowCall{}
	byNode := map[int32]*heddlev1.FlowCall{}
	var nodes []int32
	for _, r := range rows {
		stored, err := tables.DecodeCall(r.Body, r.Notes)
		if err != nil {
			return fmt.Errorf("calls of flow %s: %w", id, err)
		}
		c := callFromStored(stored, resp, maxBytes)
		c.Node = r.Child
		if c.Node != 0 && !stored.GetUnfilled() {
			c.Result = r.Result
			c.ResultSize = r.Size
			c.Error = strings.ToValidUTF8(r.Error, "")
			c.MayHaveRun = r.Flags&tables.FlagFlow == 0 && (r.Flags&tables.FlagCutOff != 0 || namesLostWorker(r.Error))
			nodes = append(nodes, c.Node)
			byNode[c.Node] = c
		}
		resp.Calls = append(resp.Calls, c)
		byPlace[c.Place] = c
	}
	for _, place := range unreached {
		if c := byPlace[place]; c != nil {
			c.Unreached = true
		}
	}
	return v.showChildren(ctx, id, nodes, byNode, now)
}

// showChildren fills in the states of the calls that have nodes, such as children and batches.
func (v *Views) showChildren(ctx context.Context, id uid.Job, nodes []int32, byNode map[int32]*heddlev1.FlowCall, now time.Time) error {
	if len(nodes) == 0 {
		return nil
	}
	summaries, summariesErr := v.readNodeSummaries(ctx, id.Workflow, nodes, now)
	batches, err := v.readDB.BatchesByNode(ctx, db.BatchesByNodeParams{WorkflowID: id.Workflow, Nodes: nodes})
	if err := errors.Join(summariesErr, err); err != nil {
		return fmt.Errorf("calls of flow %s: %w", id, err)
	}
	for node, summary := range summaries {
		byNode[node].State = summary.state
		byNode[node].FinishedAt = tables.ProtoTimeOfColumn(summary.FinishedAt)
		if summary.kind == model.KindApproval && summary.outcome() == 0 {
			byNode[node].State = heddlev1.State_STATE_BLOCKED // it waits for people, not for its time
		}
	}
	for i := range batches {
		byNode[batches[i].Node].Members = batchFromRow(&batches[i]).Members
	}
	return v.showChildTroubles(ctx, id.Workflow, byNode)
}

// namesLostWorker reports whether an error is the one with which the engine ends a lost attempt.
// In rows that release 4255b40 wrote, that text is the only sign of it.
func namesLostWorker(text string) bool {
	return strings.HasPrefix(text, "the worker ") && strings.HasSuffix(text, " was lost")
}

// showChildTroubles fills in the marks of the children that are flows, and which of them are stuck.
// It also clears MayHaveRun for children that have succeeded.
func (v *Views) showChildTroubles(ctx context.Context, id uid.Workflow, byNode map[int32]*heddlev1.FlowCall) error {
	var jobs []*heddlev1.Job
	for node, c := range byNode {
		jobs = append(jobs, &heddlev1.Job{WorkflowId: id.String(), Node: node, Kind: c.GetKind()})
	}
	if err := v.showTroubles(ctx, jobs...); err != nil {
		return err
	}
	for _, j := range jobs {
		c := byNode[j.GetNode()]
		c.Mark = j.GetMark()
		c.Stuck = j.GetStuck() != nil
		c.MayHaveRun = c.MayHaveRun && c.State != heddlev1.State_STATE_SUCCEEDED
	}
	return nil
}

// callFromStored converts a stored call to a call of the API. Its state may depend on that of its flow,
// which resp has. A result above maxBytes is left out.
func callFromStored(c *heddlev1.Call, resp *heddlev1.FlowServiceGetResponse, maxBytes int32) *heddlev1.FlowCall {
	call := &heddlev1.FlowCall{
		Place:      c.GetPlace(),
		Name:       c.GetName(),
		Type:       c.GetType(),
		Kind:       c.GetKind(),
		After:      c.GetAfter(),
		Events:     c.GetEvents(),
		Winner:     c.GetWinner(),
		Undo:       c.GetUndo(),
		MadeAt:     timestampOfMicros(c.GetAtUs()),
		DueAt:      timestampOfMicros(c.GetDueUs()),
		FinishedAt: timestampOfMicros(c.GetEndedUs()),
		ResultSize: int32(len(c.GetResult())),
		Error:      shortError(c.GetError()),
		Tries:      c.GetTries(),
		Late:       c.GetNotes().GetLate(),
	}
	if call.ResultSize <= maxBytes {
		call.Result = c.GetResult()
	}
	if c.GetType() == heddlev1.CallType_CALL_TYPE_STEP && c.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED {
		// A strict flow stores a step before it begins. If that has neither an answer nor an error, its attempt was lost.
		unanswered := c.GetOutcome() == 0 && c.GetError() == "" && resp.Job.State != heddlev1.State_STATE_RUNNING
		call.MayHaveRun = unanswered || c.GetNotes().GetCutOff()
	}
	switch {
	case c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO:
		call.State, call.Error = undoingState(resp.Job)
		call.FinishedAt = resp.Job.FinishedAt
	case c.GetOutcome() != 0:
		call.State = tables.OutcomeState(int16(c.GetOutcome()))
	case resp.Job.FinishedAt != nil, resp.Stopping && !c.GetUndo():
		call.State = heddlev1.State_STATE_CANCELLED
	case c.GetType() == heddlev1.CallType_CALL_TYPE_SLEEP:
		call.State = heddlev1.State_STATE_SCHEDULED
	case c.GetType() != heddlev1.CallType_CALL_TYPE_STEP:
		call.State = heddlev1.State_STATE_BLOCKED
	case resp.Job.State == heddlev1.State_STATE_RUNNING:
		call.State = heddlev1.State_STATE_RUNNING
	default:
		call.State = heddlev1.State_STATE_RETRYABLE
	}
	return call
}

// undoingState returns the state of a flow's undo functions, and why they have not succeeded.
func undoingState(j *heddlev1.Job) (state heddlev1.State, why string) {
	_, undoError, failed := strings.Cut(j.GetError(), flow.UndoFailedText) // an earlier release has set no mark
	switch {
	case j.GetStuck() != nil:
		return heddlev1.State_STATE_RETRYABLE, j.GetStuck().GetError()
	case j.GetFinishedAt() == nil:
		return heddlev1.State_STATE_RUNNING, ""
	case failed, j.GetMark() == heddlev1.Mark_MARK_UNDO_FAILED:
		return heddlev1.State_STATE_FAILED, shortError(cmp.Or(undoError, j.GetMarkReason()))
	case j.GetMark() == heddlev1.Mark_MARK_UNDO_SKIPPED:
		return heddlev1.State_STATE_CANCELLED, j.GetMarkReason()
	}
	return heddlev1.State_STATE_SUCCEEDED, ""
}

func shortError(text string) string {
	return textcut.Prefix(text, maxShownErrorBytes)
}

// timestampOfMicros converts microseconds since 1970 to a timestamp. It returns nil for 0.
func timestampOfMicros(us int64) *timestamppb.Timestamp {
	if us == 0 {
		return nil
	}
	return tables.ProtoTime(time.UnixMicro(us))
}

// showFlowMessages adds a page of a flow's messages to the response. lastReceive is the place of the
// last call that has received a message.
func (v *Views) showFlowMessages(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest, lastReceive int32, resp *heddlev1.FlowServiceGetResponse) error {
	limit, maxBytes, err := flowLimit("max_messages", req.GetMaxMessages())
	if err != nil {
		return err
	}
	rows, err := v.readDB.ViewMessages(ctx, db.ViewMessagesParams{
		ID:      id.Workflow,
		Node:    id.Node,
		Before:  cmp.Or(req.GetMessagesBefore(), math.MaxInt64),
		MaxRows: limit + 1,
		Bytes:   maxBytes,
	})
	if err != nil {
		return fmt.Errorf("messages of flow %s: %w", id, err)
	}
	resp.MoreMessages = len(rows) > int(limit)
	for _, r := range rows[:min(len(rows), int(limit))] {
		taken := r.TakenBy != nil
		m := &heddlev1.FlowMessage{
			Number:    r.Number,
			Signal:    r.Signal,
			Id:        r.ID,
			SentBy:    r.SentBy,
			SentAt:    tables.ProtoTimeOfColumn(r.SentAt),
			Value:     r.Body,
			ValueSize: r.Size,
		}
		hasReply := r.ReplySize >= 0
		flowIsOpen := resp.Job.FinishedAt == nil
		receivedLaterOne := taken && *r.TakenBy < max(lastReceive, 0)
		m.State = flows.StateOf(taken, hasReply, r.Rejected, flowIsOpen, receivedLaterOne)
		if r.Rejected {
			m.Error = shortError(string(r.Reply))
		} else {
			m.Reply = r.Reply
			m.ReplySize = max(r.ReplySize, 0)
		}
		resp.Messages = append(resp.Messages, m)
	}
	return nil
}

// flowWait is what a parked flow waits for.
type flowWait struct {
	text    string   // a sentence for people
	nodes   []int32  // the children that it waits for
	signals []string // the signals whose messages it waits for
}

// readFlowWait reads what a parked flow waits for.
func (v *Views) readFlowWait(ctx context.Context, row *jobRow, now time.Time) (*flowWait, error) {
	parked, err := v.readDB.ParkedFlow(ctx, db.ParkedFlowParams{ID: row.WorkflowID, Node: row.Node})
	if err != nil {
		return nil, err
	}
	if len(parked) == 0 {
		return nil, notFoundJob(uid.Job{Workflow: row.WorkflowID, Node: row.Node})
	}
	state := &parked[0]
	last := &heddlev1.Call{}
	if err := proto.Unmarshal(state.LastCall, last); err != nil {
		return nil, err
	}
	forced := row.Flags&tables.FlagCancelled != 0
	wait := &flowWait{}
	racing := []string{} // the calls of which the flow waits for the first to end
	inRace := last.GetOutcome() == 0 && state.Need < 0 && row.Flags&tables.FlagStopping == 0
	for _, event := range last.GetEvents() {
		if name, isCall := strings.CutPrefix(event, "call:"); isCall && inRace {
			racing = append(racing, name)
		}
	}
	var parts []string
	if state.Need != 0 || forced {
		open, err := v.readDB.OpenCalls(ctx, db.OpenCallsParams{
			ID:      row.WorkflowID,
			Node:    row.Node,
			Child:   state.Need,
			Names:   racing,
			MaxRows: maxNodesInReason,
		})
		if err != nil {
			return nil, err
		}
		for _, c := range open {
			wait.nodes = append(wait.nodes, c.Node)
		}
		parts = describeAwaitedCalls(open, len(racing) > 0)
	}
	if !forced {
		for signal := range strings.SplitSeq(string(state.Listens), "\x00") {
			if signal != "" {
				wait.signals = append(wait.signals, signal)
				parts = append(parts, fmt.Sprintf("for the message %q", signal))
			}
		}
		if at := row.RunAt.Time; state.Timed {
			parts = append(parts, fmt.Sprintf("until %s, in %s", at.UTC().Format(time.RFC3339), max(0, at.Sub(now).Round(time.Second))))
		}
	}
	wait.text = "the flow is waiting " + cmp.Or(joinInSentence(parts, "or"), "for its next round")
	switch {
	case row.Flags&tables.FlagOverdue != 0:
		wait.text = "its deadline is over, and " + wait.text
	case forced || row.Flags&tables.FlagStopping != 0:
		wait.text = "it was cancelled, and " + wait.text
	}
	return wait, nil
}

// describeAwaitedCalls returns the part of a sentence that names the calls which a flow waits for, or nil
// if there are none. If race is set, the first of them to end is enough.
func describeAwaitedCalls(open []db.OpenCallsRow, race bool) []string {
	var names []string
	for _, c := range open {
		names = append(names, nodeName(c.Name, c.Node))
	}
	count := fmt.Sprint(len(open))
	word := "and"
	if len(open) == maxNodesInReason {
		count += " or more"
	}
	if race {
		count, word = "one of "+count, "or"
	}
	switch {
	case len(open) == 0:
		return nil
	case len(open) > maxCallsNamed:
		return []string{"for " + count + " calls to end"}
	}
	return []string{"for " + joinInSentence(names, word) + " to end"}
}

// joinInSentence joins items as in "a, b and c", with the given word before the last.
func joinInSentence(items []string, word string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:len(items)-1], ", ") + " " + word + " " + items[len(items)-1]
}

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
	"github.com/heddle-io/heddle/internal/uid"
)

// Bounds of what is shown of a flow.
const (
	defaultOfFlow = 100 // calls, and messages
	mostOfFlow    = 1000
	valueShown    = 1000 // bytes, unless only one value is asked for
	errorShown    = 2000
	callsNamed    = 3 // in a sentence
)

// flowLimit returns how many calls or messages an answer has, and how many bytes each of their values.
func flowLimit(field string, asked int32) (rows, bytes int32, err error) {
	switch {
	case asked < 0 || asked > mostOfFlow:
		return 0, 0, tables.Invalid("%s is %d, must be 1 to %d", field, asked, mostOfFlow)
	case asked == 1:
		return 1, math.MaxInt32, nil
	}
	return cmp.Or(asked, defaultOfFlow), valueShown, nil
}

// Flow returns a flow with its latest calls and messages.
func (v *Views) Flow(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest) (*heddlev1.FlowServiceGetResponse, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.viewRow(ctx, id)
	if err != nil {
		return nil, err
	}
	if row.Flags&tables.FlagFlow == 0 {
		return nil, fmt.Errorf("%w: job %s is not a flow", model.ErrNotFound, id)
	}
	head, err := v.rdb.ViewFlow(ctx, db.ViewFlowParams{ID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	resp := &heddlev1.FlowServiceGetResponse{
		Stopping:   row.State != tables.StateEnded && row.Flags&(tables.FlagStopping|tables.FlagCancelled) != 0,
		TotalCalls: head.Calls, Unreached: int32(len(head.Unreached)), Unread: head.Unread,
		Published: head.Published != nil, State: head.Published, Args: head.Args, FirstRun: head.Origin, NextRun: head.ContinuedBy,
	}
	resp.Job, err = v.viewJob(ctx, row, now)
	if err != nil {
		return nil, err
	}
	if err := v.showTroubles(ctx, resp.Job); err != nil {
		return nil, fmt.Errorf("flow %s: %w", id, err)
	}
	if row.State == tables.StateBlocked && row.Flags&tables.FlagParked != 0 {
		wait, err := v.flowWait(ctx, row, now)
		if err != nil {
			return nil, fmt.Errorf("flow %s: %w", id, err)
		}
		resp.Waiting, resp.Signals = wait.text, wait.signals
	}
	if err := v.flowCalls(ctx, id, req, head.Unreached, resp, now); err != nil {
		return nil, err
	}
	if err := v.flowMessages(ctx, id, req, head.Passed, resp); err != nil {
		return nil, err
	}
	resp.UnreadSignals, err = v.unreadSignals(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := v.nameWorkflows(ctx, []viewRow{*row}, []*heddlev1.Job{resp.Job}); err != nil {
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
	before, err := v.rdb.PreviousRun(ctx, db.PreviousRunParams{ID: id, FirstRun: first})
	if err != nil || len(before) == 0 {
		return "", err
	}
	return before[0].String(), nil
}

func (v *Views) flowCalls(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest, unreached []int32, resp *heddlev1.FlowServiceGetResponse, now time.Time) error {
	limit, bytes, err := flowLimit("max_calls", req.GetMaxCalls())
	if err != nil {
		return err
	}
	rows, err := v.rdb.ViewCalls(ctx, db.ViewCallsParams{
		ID: id.Workflow, Node: id.Node, Before: cmp.Or(req.GetCallsBefore(), math.MaxInt32), MaxRows: limit, Bytes: bytes,
	})
	if err != nil {
		return fmt.Errorf("calls of flow %s: %w", id, err)
	}
	byPlace, byNode := map[int32]*heddlev1.FlowCall{}, map[int32]*heddlev1.FlowCall{}
	var nodes []int32
	for _, r := range rows {
		stored, err := tables.DecodeCall(r.Body, r.Notes)
		if err != nil {
			return fmt.Errorf("calls of flow %s: %w", id, err)
		}
		c := viewCall(stored, resp, bytes)
		c.Node = r.Child
		if c.Node != 0 && !stored.GetUnfilled() {
			c.Result, c.ResultSize, c.Error = r.Result, r.Size, strings.ToValidUTF8(r.Error, "")
			c.MayHaveRun = r.Flags&tables.FlagFlow == 0 && (r.Flags&tables.FlagCutOff != 0 || namesLostWorker(r.Error))
			nodes, byNode[c.Node] = append(nodes, c.Node), c
		}
		resp.Calls, byPlace[c.Place] = append(resp.Calls, c), c
	}
	for _, place := range unreached {
		if c := byPlace[place]; c != nil {
			c.Unreached = true
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	facts, unread := v.facts(ctx, id.Workflow, nodes, now)
	batches, err := v.rdb.BatchesByNode(ctx, db.BatchesByNodeParams{WorkflowID: id.Workflow, Nodes: nodes})
	if err := errors.Join(unread, err); err != nil {
		return fmt.Errorf("calls of flow %s: %w", id, err)
	}
	for node, f := range facts {
		byNode[node].State, byNode[node].FinishedAt = f.state, tables.ProtoTimeOfColumn(f.FinishedAt)
		if f.kind == model.KindApproval && f.outcome() == 0 {
			byNode[node].State = heddlev1.State_STATE_BLOCKED // it waits for people, not for its time
		}
	}
	for i := range batches {
		byNode[batches[i].Node].Members = viewBatch(&batches[i]).Members
	}
	return v.childTroubles(ctx, id.Workflow, byNode)
}

// namesLostWorker reports whether an error is the one with which the engine ends a lost attempt. Release 4255b40
// has left no other sign of that.
func namesLostWorker(text string) bool {
	return strings.HasPrefix(text, "the worker ") && strings.HasSuffix(text, " was lost")
}

// childTroubles adds the marks of the children that are flows, and says which are stuck. It also leaves MayHaveRun
// only to those that have ended without success.
func (v *Views) childTroubles(ctx context.Context, id uid.Workflow, byNode map[int32]*heddlev1.FlowCall) error {
	var jobs []*heddlev1.Job
	for node, c := range byNode {
		jobs = append(jobs, &heddlev1.Job{WorkflowId: id.String(), Node: node, Kind: c.GetKind()})
	}
	if err := v.showTroubles(ctx, jobs...); err != nil {
		return err
	}
	for _, j := range jobs {
		c := byNode[j.GetNode()]
		c.Mark, c.Stuck = j.GetMark(), j.GetStuck() != nil
		c.MayHaveRun = c.MayHaveRun && c.State != heddlev1.State_STATE_SUCCEEDED
	}
	return nil
}

// viewCall maps what a round has stored of a call.
func viewCall(c *heddlev1.Call, of *heddlev1.FlowServiceGetResponse, bytes int32) *heddlev1.FlowCall {
	view := &heddlev1.FlowCall{
		Place: c.GetPlace(), Name: c.GetName(), Type: c.GetType(), Kind: c.GetKind(), After: c.GetAfter(), Events: c.GetEvents(), Winner: c.GetWinner(),
		Undo: c.GetUndo(), MadeAt: atMicros(c.GetAtUs()), DueAt: atMicros(c.GetDueUs()), FinishedAt: atMicros(c.GetEndedUs()),
		ResultSize: int32(len(c.GetResult())), Error: shortError(c.GetError()), Tries: c.GetTries(), Late: c.GetNotes().GetLate(),
	}
	if view.ResultSize <= bytes {
		view.Result = c.GetResult()
	}
	if c.GetType() == heddlev1.CallType_CALL_TYPE_STEP && c.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED {
		// A strict flow stores a step before it begins. If that has neither an answer nor an error, its attempt was lost.
		unanswered := c.GetOutcome() == 0 && c.GetError() == "" && of.Job.State != heddlev1.State_STATE_RUNNING
		view.MayHaveRun = unanswered || c.GetNotes().GetCutOff()
	}
	switch {
	case c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO:
		view.State, view.Error = undoingState(of.Job)
		view.FinishedAt = of.Job.FinishedAt
	case c.GetOutcome() != 0:
		view.State = tables.OutcomeState(int16(c.GetOutcome()))
	case of.Job.FinishedAt != nil, of.Stopping && !c.GetUndo():
		view.State = heddlev1.State_STATE_CANCELLED
	case c.GetType() == heddlev1.CallType_CALL_TYPE_SLEEP:
		view.State = heddlev1.State_STATE_SCHEDULED
	case c.GetType() != heddlev1.CallType_CALL_TYPE_STEP:
		view.State = heddlev1.State_STATE_BLOCKED
	case of.Job.State == heddlev1.State_STATE_RUNNING:
		view.State = heddlev1.State_STATE_RUNNING
	default:
		view.State = heddlev1.State_STATE_RETRYABLE
	}
	return view
}

// undoingState says how far the undoing of a flow is, and why it has not succeeded.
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
	return strings.ToValidUTF8(text[:min(len(text), errorShown)], "")
}

func atMicros(us int64) *timestamppb.Timestamp {
	if us == 0 {
		return nil
	}
	return tables.ProtoTime(time.UnixMicro(us))
}

// flowMessages adds the mailbox. passed is the last call that has received a message.
func (v *Views) flowMessages(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest, passed int32, resp *heddlev1.FlowServiceGetResponse) error {
	limit, bytes, err := flowLimit("max_messages", req.GetMaxMessages())
	if err != nil {
		return err
	}
	rows, err := v.rdb.ViewMessages(ctx, db.ViewMessagesParams{
		ID: id.Workflow, Node: id.Node, Before: cmp.Or(req.GetMessagesBefore(), math.MaxInt64), MaxRows: limit + 1, Bytes: bytes,
	})
	if err != nil {
		return fmt.Errorf("messages of flow %s: %w", id, err)
	}
	resp.MoreMessages = len(rows) > int(limit)
	for _, r := range rows[:min(len(rows), int(limit))] {
		taken := r.TakenBy != nil
		m := &heddlev1.FlowMessage{
			Number: r.Number, Signal: r.Signal, Id: r.ID, SentBy: r.SentBy, SentAt: tables.ProtoTimeOfColumn(r.SentAt), Value: r.Body, ValueSize: r.Size,
			State: flows.StateOf(taken, r.ReplySize >= 0, r.Rejected, resp.Job.FinishedAt == nil, taken && *r.TakenBy < max(passed, 0)),
		}
		if r.Rejected {
			m.Error = shortError(string(r.Reply))
		} else {
			m.Reply, m.ReplySize = r.Reply, max(r.ReplySize, 0)
		}
		resp.Messages = append(resp.Messages, m)
	}
	return nil
}

// flowWait is what a parked flow waits for.
type flowWait struct {
	text    string
	nodes   []int32
	signals []string
}

func (v *Views) flowWait(ctx context.Context, row *viewRow, now time.Time) (*flowWait, error) {
	parked, err := v.rdb.ParkedFlow(ctx, db.ParkedFlowParams{ID: row.WorkflowID, Node: row.Node})
	if err != nil {
		return nil, err
	} else if len(parked) == 0 {
		return nil, notFoundJob(uid.Job{Workflow: row.WorkflowID, Node: row.Node})
	}
	p, last := &parked[0], &heddlev1.Call{}
	if err := proto.Unmarshal(p.LastCall, last); err != nil {
		return nil, err
	}
	forced := row.Flags&tables.FlagCancelled != 0
	wait, racing := &flowWait{}, []string{}
	for _, event := range last.GetEvents() {
		if name, is := strings.CutPrefix(event, "call:"); is && last.GetOutcome() == 0 && p.Need < 0 && row.Flags&tables.FlagStopping == 0 {
			racing = append(racing, name)
		}
	}
	var parts []string
	if p.Need != 0 || forced {
		open, err := v.rdb.OpenCalls(ctx, db.OpenCallsParams{ID: row.WorkflowID, Node: row.Node, Child: p.Need, Names: racing, MaxRows: nodesExplained})
		if err != nil {
			return nil, err
		}
		for _, c := range open {
			wait.nodes = append(wait.nodes, c.Node)
		}
		parts = awaitedCalls(open, len(racing) > 0)
	}
	if !forced {
		for signal := range strings.SplitSeq(string(p.Listens), "\x00") {
			if signal != "" {
				wait.signals, parts = append(wait.signals, signal), append(parts, fmt.Sprintf("for the message %q", signal))
			}
		}
		if at := row.RunAt.Time; p.Timed {
			parts = append(parts, fmt.Sprintf("until %s, in %s", at.UTC().Format(time.RFC3339), max(0, at.Sub(now).Round(time.Second))))
		}
	}
	wait.text = "the flow is waiting " + cmp.Or(listed(parts, "or"), "for its next round")
	switch {
	case row.Flags&tables.FlagOverdue != 0:
		wait.text = "its deadline is over, and " + wait.text
	case forced || row.Flags&tables.FlagStopping != 0:
		wait.text = "it was cancelled, and " + wait.text
	}
	return wait, nil
}

// awaitedCalls names calls in a sentence. race: the first of them to end is enough.
func awaitedCalls(open []db.OpenCallsRow, race bool) []string {
	var names []string
	for _, c := range open {
		names = append(names, nodeName(c.Name, c.Node))
	}
	count, word := fmt.Sprint(len(open)), "and"
	if len(open) == nodesExplained {
		count += " or more"
	}
	if race {
		count, word = "one of "+count, "or"
	}
	switch {
	case len(open) == 0:
		return nil
	case len(open) > callsNamed:
		return []string{"for " + count + " calls to end"}
	}
	return []string{"for " + listed(names, word) + " to end"}
}

// listed joins the items of a list in a sentence.
func listed(items []string, word string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	return strings.Join(items[:len(items)-1], ", ") + " " + word + " " + items[len(items)-1]
}

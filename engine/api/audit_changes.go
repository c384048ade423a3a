package api

import (
	"context"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/engine/internal/sso"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	rpc "github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/uid"
)

// auditedChange says how the audit records a method that changes something.
type auditedChange struct {
	entryType string
	action    string
	storedBy  entryWriter
}

// entryWriter says who stores the entry of a change.
type entryWriter bool

const (
	byCommand entryWriter = true // the code that makes the change stores it, so the API only logs it
	byAPI     entryWriter = false
)

// auditedChanges has a row for each method that changes something according to the table of methods.
var auditedChanges = map[string]auditedChange{
	rpc.WorkflowServiceSubmitProcedure:       {audit.Submission, "submit", byCommand},
	rpc.WorkflowServiceSubmitStreamProcedure: {audit.Submission, "submit", byCommand},
	rpc.WorkflowServiceAppendProcedure:       {audit.Submission, "append", byAPI},
	rpc.WorkflowServiceAppendPartProcedure:   {audit.Submission, "append part", byAPI},
	rpc.WorkflowServiceSignalProcedure:       {audit.Submission, "signal", byAPI},
	rpc.WorkflowServicePostProcedure:         {audit.Submission, "post", byAPI},
	rpc.ApprovalServiceLinkProcedure:         {audit.Submission, "create link", byAPI},
	rpc.ProgressServiceCreateTokenProcedure:  {audit.Submission, "create read token", byAPI},

	rpc.WorkflowServiceCancelProcedure:       {audit.Change, "cancel", byCommand},
	rpc.WorkflowServiceRerunProcedure:        {audit.Change, "rerun", byCommand},
	rpc.WorkflowServiceRetryProcedure:        {audit.Change, "retry", byCommand},
	rpc.WorkflowServiceDismissProcedure:      {audit.Change, "dismiss", byCommand},
	rpc.WorkflowServiceDismissMarkProcedure:  {audit.Change, "dismiss mark", byCommand},
	rpc.WorkflowServiceGiveUpProcedure:       {audit.Change, "give up", byCommand},
	rpc.WorkflowServiceLeaveOutProcedure:     {audit.Change, "leave out", byCommand},
	rpc.WorkflowServiceExcludeProcedure:      {audit.Change, "leave out", byCommand}, // its calls of LeaveOut record it
	rpc.WorkflowServiceHoldRowsProcedure:     {audit.Change, "hold rows", byAPI},
	rpc.WorkflowServiceSealProcedure:         {audit.Change, "seal", byCommand},
	rpc.WorkflowServicePauseProcedure:        {audit.Change, "pause", byCommand},
	rpc.WorkflowServiceResumeProcedure:       {audit.Change, "resume", byCommand},
	rpc.WorkflowServiceDeleteProcedure:       {audit.Change, "delete", byCommand},
	rpc.ApprovalServiceDecideProcedure:       {audit.Change, "decide", byCommand},
	rpc.ApprovalServiceAnswerProcedure:       {audit.Change, "decide by link", byCommand},
	rpc.ClusterServiceRemoveProcedure:        {audit.Change, "remove member", byCommand},
	rpc.ClusterServiceTransferProcedure:      {audit.Change, "transfer", byCommand},
	rpc.ClusterServiceAdoptProcedure:         {audit.Change, "adopt", byCommand},
	rpc.ClusterServiceResumeProcedure:        {audit.Change, "resume cluster", byCommand},
	rpc.FlowServiceDropMessagesProcedure:     {audit.Change, "drop messages", byCommand},
	rpc.FlowServiceRedirectMessagesProcedure: {audit.Change, "redirect messages", byCommand},
	rpc.JobServiceRunNowProcedure:            {audit.Change, "run now", byCommand},
	rpc.JobServiceRetryWithProcedure:         {audit.Change, "change arguments", byCommand},
	rpc.KindServicePutProcedure:              {audit.Change, "put kind", byCommand},
	rpc.KindServiceDeleteProcedure:           {audit.Change, "delete kind", byCommand},
	rpc.LimitServicePutProcedure:             {audit.Change, "set limit", byCommand},
	rpc.LimitServiceDeleteProcedure:          {audit.Change, "delete limit", byCommand},
	rpc.LimitServiceCloseProcedure:           {audit.Change, "close resource", byCommand},
	rpc.LimitServiceOpenProcedure:            {audit.Change, "open resource", byCommand},
	rpc.OperationServiceStartProcedure:       {audit.Change, "start operation", byAPI},
	rpc.OperationServiceStopProcedure:        {audit.Change, "stop operation", byAPI},
	rpc.QueueServicePauseProcedure:           {audit.Change, "pause queue", byCommand},
	rpc.QueueServiceResumeProcedure:          {audit.Change, "resume queue", byCommand},
	rpc.ScheduleServicePutProcedure:          {audit.Change, "put schedule", byCommand},
	rpc.ScheduleServiceApplyProcedure:        {audit.Change, "put schedule", byCommand},
	rpc.ScheduleServiceTriggerProcedure:      {audit.Change, "trigger schedule", byCommand},
	rpc.ScheduleServicePauseProcedure:        {audit.Change, "pause schedule", byCommand},
	rpc.ScheduleServiceResumeProcedure:       {audit.Change, "resume schedule", byCommand},
	rpc.ScheduleServiceDeleteProcedure:       {audit.Change, "delete schedule", byCommand},
	rpc.ScheduleServiceBackfillProcedure:     {audit.Change, "backfill schedule", byCommand},
	rpc.ScheduleServiceStopBackfillProcedure: {audit.Change, "stop backfill", byCommand},
	rpc.SessionServiceDrainProcedure:         {audit.Change, "drain", byCommand},
}

// recordChange records a call that has succeeded, if it has changed something or was a login.
func (c *auditedCall) recordChange(request, response proto.Message) {
	switch res := response.(type) {
	case *heddlev1.SubmitResponse:
		c.recordSubmissions(res.GetResults()...)
	case *heddlev1.SubmitStreamResponse:
		c.recordSubmissions(&heddlev1.SubmitResult{Id: res.GetId(), Created: res.GetCreated(), Submitted: res.GetSubmitted()})
	case *heddlev1.AccessServiceLoginResponse:
		c.RecordLogin(res.GetName())
	case *heddlev1.OpenSessionResponse:
		act := c.act(audit.Login, "open session")
		act.Note = subjectOf(request)
		c.recorder.RecordOnce(act)
	default:
		c.recordCommand(request, response)
	}
}

var _ sso.AuditedResponse = (*auditedCall)(nil)

// RecordFailedLogin implements sso.AuditedResponse.
func (c *auditedCall) RecordFailedLogin(reason string) {
	c.recordRefusal(connect.CodeUnauthenticated, reason)
}

// RecordLogin implements sso.AuditedResponse.
func (c *auditedCall) RecordLogin(name string) {
	act := c.act(audit.Login, "log in")
	act.Author = name
	c.recorder.RecordOnce(act)
}

// recordSubmissions logs the runs that were created, whose entries are stored with them. It records the submissions
// that were refused, or that have met the holder of their unique key.
func (c *auditedCall) recordSubmissions(results ...*heddlev1.SubmitResult) {
	act := c.act(audit.Submission, "submit")
	var created []uid.Workflow
	for _, result := range results {
		switch how := result.GetSubmitted(); {
		case result.GetCode() == connect.CodePermissionDenied.String():
			c.recordRefusal(connect.CodePermissionDenied, result.GetMessage())
		case how != "" && how != model.HowCreated:
			withHow := act
			withHow.Note = how
			c.recorder.Record(withHow, appendRun(nil, result.GetId())...)
		case result.GetCreated() && c.recorder.Logs():
			created = appendRun(created, result.GetId())
		}
	}
	if len(created) > 0 {
		c.recorder.Log(act, created...)
	}
}

// recordCommand records a call of a method in auditedChanges. response is nil if the change may or may not have been made.
func (c *auditedCall) recordCommand(request, response proto.Message) {
	change, isChange := auditedChanges[c.request.URL.Path]
	if !isChange || c.changeRecorded || isDryRun(request) {
		return
	}
	act := c.act(change.entryType, change.action)
	act.Note = subjectOf(request)
	if cancel, ok := request.(*heddlev1.CancelRequest); ok && cancel.GetForce() {
		act.Action = "force cancel"
	}
	if dismissal, ok := request.(*heddlev1.DismissRequest); ok && dismissal.GetSkip() {
		act.Action = "skip"
	}
	if hold, ok := request.(*heddlev1.HoldRowsRequest); ok && hold.GetFree() {
		act.Action = "free rows"
	}
	if started, ok := response.(*heddlev1.OperationServiceStartResponse); ok {
		act.Note += " " + started.GetOperation().GetId()
	}
	act.Note = withOutcome(act.Note, response)
	runs := appendRun(nil, runNamedBy(request))
	if change.storedBy == byCommand {
		c.recorder.LogChange(act, c.detailsOf(request), runs...)
		return
	}
	c.recorder.RecordChange(act, c.detailsOf(request), runs...)
}

// withOutcome marks the note of a change that has not had the requested effect, or may not have. response is nil if that is unknown.
func withOutcome(note string, response proto.Message) string {
	mark := ""
	switch res := response.(type) {
	case nil:
		mark = audit.InDoubt
	case interface{ GetTooLate() string }:
		return audit.WithTooLate(note, res.GetTooLate())
	case interface{ GetNotTaken() bool }:
		if res.GetNotTaken() {
			mark = audit.Ignored
		}
	case interface{ GetDuplicate() bool }:
		if res.GetDuplicate() {
			mark = audit.Ignored
		}
	}
	return strings.TrimSpace(note + " " + mark)
}

func isDryRun(request proto.Message) bool {
	switch m := request.(type) {
	case interface{ GetDryRun() bool }:
		return m.GetDryRun()
	case interface{ GetOnlyAsk() bool }:
		return m.GetOnlyAsk()
	}
	return false
}

// linkHolder is the author of a decision by link. The name of the person is data of the run, and goes with it.
const linkHolder = "link"

// auditChange lets a handler record its change itself, if the request may not name the run.
func auditChange(ctx context.Context, request proto.Message, run uid.Workflow) {
	call := auditedCallOf(ctx)
	if call == nil {
		return
	}
	call.changeRecorded = true
	change := auditedChanges[call.request.URL.Path]
	act := call.act(change.entryType, change.action)
	act.Note = subjectOf(request)
	call.recorder.RecordChange(act, call.detailsOf(request), run)
}

// logDecisionByLink logs a decision only once, since whoever has a link could otherwise fill the log. response is as for withOutcome.
func logDecisionByLink(ctx context.Context, request, response proto.Message, approval uid.Job) {
	call := auditedCallOf(ctx)
	if call == nil {
		return
	}
	call.changeRecorded = true
	change := auditedChanges[rpc.ApprovalServiceAnswerProcedure]
	act := audit.Act{Type: change.entryType, Action: change.action, Author: linkHolder, Note: withOutcome(subjectOf(request), response)}
	call.recorder.LogChangeOnce(act, approval)
}

// AuditedChanges returns the action of each method that changes something, by its path. Tests use it to check that each
// such method leaves its entry.
func AuditedChanges() map[string]string {
	actions := map[string]string{}
	for path, method := range methods {
		if method.permission.changesState {
			actions[path] = auditedChanges[path].action
		}
	}
	return actions
}

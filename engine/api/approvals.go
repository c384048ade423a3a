package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// Approvals reads the waits at which people are asked for a decision.
type Approvals interface {
	Approvals(ctx context.Context, req *heddlev1.ApprovalServiceListRequest) (*heddlev1.ApprovalServiceListResponse, error)
	// FindLink finds a link by the hash of its secret. It returns the approval, and the name of the
	// person for whom the link was made.
	FindLink(ctx context.Context, hash []byte) (job uid.Job, madeFor string, err error)
}

// approvalService implements the ApprovalService, by which people approve or reject.
type approvalService struct {
	*workflowService
	approvals Approvals
	publicURL string // Config.PublicURL, with which links begin
	// hidesPayloads keeps the note of an approval out of the audit log, which viewers can read. The note is part of the result.
	hidesPayloads bool
}

var _ heddlev1connect.ApprovalServiceHandler = (*approvalService)(nil)

// List returns the approvals that are waiting for a decision.
func (s *approvalService) List(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceListRequest]) (*connect.Response[heddlev1.ApprovalServiceListResponse], error) {
	return respond(s.approvals.Approvals(ctx, req.Msg))
}

// Decide stores the decision of somebody with an account, or one that such a caller passes on for another person.
func (s *approvalService) Decide(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceDecideRequest]) (*connect.Response[heddlev1.ApprovalServiceDecideResponse], error) {
	id, node, err := s.resolveSingleNode(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	decision := req.Msg.GetDecision()
	entry := &model.DecisionAudit{Action: auditedChanges[heddlev1connect.ApprovalServiceDecideProcedure].action, Author: access.From(ctx).Name}
	if by := decision.GetBy(); by != "" {
		if err := wire.RequiredText("decision.by", by); err != nil {
			return nil, err
		}
		caller := access.From(ctx)
		caller.Name = nameOnBehalfOf(ctx, by)
		ctx = access.With(ctx, caller)
	}
	result, err := s.storeDecision(ctx, uid.Job{Workflow: id, Node: int32(node)}, decision, nil, entry)
	return respond(&heddlev1.ApprovalServiceDecideResponse{State: result.State, Error: result.Error, NotTaken: result.NotTaken}, err)
}

// Link creates a link with which somebody without an account can decide, once.
func (s *approvalService) Link(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceLinkRequest]) (*connect.Response[heddlev1.ApprovalServiceLinkResponse], error) {
	if s.publicURL == "" {
		return nil, fmt.Errorf("%w: the engine has no public URL; set --public-url or Config.PublicURL, such as https://heddle.example.com", model.ErrRefused)
	}
	if err := wire.RequiredText("by", req.Msg.GetBy()); err != nil {
		return nil, err
	}
	id, node, err := s.resolveSingleNode(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	mayDecide := access.From(ctx).Role.Includes(access.Operator) && s.reach.checkRuns(ctx, forOperators, id) == nil
	if !mayDecide {
		if err := s.ownership.checkWorkflow(ctx, "Link", id); err != nil {
			return nil, err
		}
	}
	secret, hash := access.NewSecret("")
	err = s.commander.Link(ctx, uid.Job{Workflow: id, Node: int32(node)}, hash, nameOnBehalfOf(ctx, req.Msg.GetBy()))
	return respond(&heddlev1.ApprovalServiceLinkResponse{Url: strings.TrimSuffix(s.publicURL, "/") + "/answer/" + secret}, err)
}

// Open returns the question behind a link. It changes nothing, because mail programs open links too.
func (s *approvalService) Open(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceOpenRequest]) (*connect.Response[heddlev1.ApprovalServiceOpenResponse], error) {
	id, madeFor, err := s.approvals.FindLink(ctx, access.Hash(req.Msg.GetLink()))
	if err != nil {
		return nil, err
	}
	job, question, err := s.readApproval(ctx, id)
	if err != nil {
		return nil, err
	}
	person, _, _ := strings.Cut(madeFor, onBehalfSeparator) // people without an account do not learn the names of tokens
	res := &heddlev1.ApprovalServiceOpenResponse{Question: question, By: person, Until: job.GetRunAt()}
	if hasEnded(job.GetState()) {
		res.State = job.GetState()
		res.Error = withoutTokenName(job.GetError())
	}
	return connect.NewResponse(res), nil
}

// Answer stores the decision of somebody with a link.
func (s *approvalService) Answer(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceAnswerRequest]) (*connect.Response[heddlev1.ApprovalServiceAnswerResponse], error) {
	linkHash := access.Hash(req.Msg.GetLink())
	job, madeFor, err := s.approvals.FindLink(ctx, linkHash)
	if err != nil {
		return nil, err
	}
	if req.Msg.GetDecision().GetBy() != "" {
		return nil, wire.Invalid("decision.by", "%q: the approval link already identifies the approver; omit this field", req.Msg.GetDecision().GetBy())
	}
	ctx = access.With(ctx, access.Caller{Name: madeFor, Role: access.Operator})
	entry := &model.DecisionAudit{Action: auditedChanges[heddlev1connect.ApprovalServiceAnswerProcedure].action, Author: linkHolder}
	result, err := s.storeDecision(ctx, job, req.Msg.GetDecision(), linkHash, entry)
	res := &heddlev1.ApprovalServiceAnswerResponse{State: result.State, Error: withoutTokenName(result.Error), NotTaken: result.NotTaken}
	if err == nil {
		logDecisionByLink(ctx, req.Msg, res, job)
	} else if ctx.Err() != nil {
		logDecisionByLink(ctx, req.Msg, nil, job)
	}
	return respond(res, err)
}

// storeDecision checks a decision, and ends the approval with it in the name of the caller in ctx.
// linkHash is nil unless the decision came through a link. entry has the action and the author for the audit.
func (s *approvalService) storeDecision(ctx context.Context, job uid.Job, decision *heddlev1.Decision, linkHash []byte, entry *model.DecisionAudit) (model.Signalled, error) {
	if err := errors.Join(wire.Note("decision.reject", decision.GetReject()), wire.Note("decision.note", decision.GetNote())); err != nil {
		return model.Signalled{}, err
	}
	isRejection := decision.GetReject() != ""
	if isRejection && (decision.GetNote() != "" || decision.GetValuesJson() != "") {
		return model.Signalled{}, wire.Invalid("decision.reject", "cannot be combined with a note or values, which apply only when approving; set only one of them")
	}
	_, question, err := s.readApproval(ctx, job)
	if err != nil {
		return model.Signalled{}, err
	}
	entry.Answer = "yes"
	if !s.hidesPayloads {
		entry.Remark = decision.GetNote()
	}
	entry.Subject = strconv.Quote(question.GetTitle())
	if approver := access.From(ctx).Name; approver != entry.Author {
		entry.Subject += ", by " + approver
	}
	if isRejection {
		entry.Answer, entry.Remark = "no", decision.GetReject()
		return s.commander.Signal(ctx, job, model.Signal{Reject: decision.GetReject(), Link: linkHash, Audit: entry})
	}
	approved := approval.Decision{By: access.From(ctx).Name, At: time.Now().UTC().Truncate(time.Millisecond), Note: decision.GetNote()}
	approved.Values, err = approval.Values(question, decision.GetValuesJson())
	if err != nil {
		return model.Signalled{}, wire.ApprovalError("decision", err)
	}
	value, err := json.Marshal(approved)
	if err != nil {
		return model.Signalled{}, err
	}
	return s.commander.Signal(ctx, job, model.Signal{Value: value, Decided: true, Link: linkHash, Audit: entry})
}

// readApproval returns the node of an approval and its question. It refuses any other node.
func (s *approvalService) readApproval(ctx context.Context, id uid.Job) (*heddlev1.Job, *heddlev1.Question, error) {
	job, err := s.reader.Job(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	if job.GetKind() != model.KindApproval {
		return nil, nil, fmt.Errorf("%w: job %s is not waiting for a decision on an approval request", model.ErrRefused, id)
	}
	question, err := approval.Read(job.GetArgs())
	return job, question, err
}

// onBehalfSeparator separates the person who has decided from the token that has passed the
// decision on, as in "ada, through shop".
const onBehalfSeparator = ", through "

// nameOnBehalfOf returns the name under which a decision is recorded if the caller passes it on
// for the person by.
func nameOnBehalfOf(ctx context.Context, by string) string {
	if caller := access.From(ctx).Name; caller != "" && caller != access.Anonymous && caller != by {
		return by + onBehalfSeparator + caller
	}
	return by
}

// withoutTokenName removes the name of the token from the error of a rejected approval, which has
// the form "<who>: <reason>". People without an account must not learn such names.
func withoutTokenName(errorText string) string {
	who, reason, isRejection := strings.Cut(errorText, ": ")
	if !isRejection {
		return errorText
	}
	who, _, _ = strings.Cut(who, onBehalfSeparator)
	return who + ": " + reason
}

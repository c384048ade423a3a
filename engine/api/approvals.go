package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/approval"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/uid"
)

// Approvals are the questions that people are asked.
type Approvals interface {
	Approvals(ctx context.Context, req *heddlev1.ApprovalServiceListRequest) (*heddlev1.ApprovalServiceListResponse, error)
	// Linked finds what a link is for, by the hash of its secret.
	Linked(ctx context.Context, hash []byte) (job uid.Job, madeFor string, err error)
}

// approvalService asks people.
type approvalService struct {
	*workflowService
	approvals Approvals
	publicURL string
}

var _ heddlev1connect.ApprovalServiceHandler = (*approvalService)(nil)

// List shows what waits for a decision.
func (s *approvalService) List(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceListRequest]) (*connect.Response[heddlev1.ApprovalServiceListResponse], error) {
	return respond(s.approvals.Approvals(ctx, req.Msg))
}

// Decide takes the answer of somebody with an account.
func (s *approvalService) Decide(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceDecideRequest]) (*connect.Response[heddlev1.ApprovalServiceDecideResponse], error) {
	id, node, err := s.resolveSingleNode(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	d := req.Msg.GetDecision()
	if by := d.GetBy(); by != "" {
		if err := wire.Text("decision.by", by); err != nil {
			return nil, err
		}
		caller := access.From(ctx)
		caller.Name = nameOnBehalfOf(ctx, by)
		ctx = access.With(ctx, caller)
	}
	a, err := s.decide(ctx, uid.Job{Workflow: id, Node: int32(node)}, d, nil)
	return respond(&heddlev1.ApprovalServiceDecideResponse{State: a.State, Error: a.Error, NotTaken: a.NotTaken}, err)
}

// Link lets somebody without an account decide.
func (s *approvalService) Link(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceLinkRequest]) (*connect.Response[heddlev1.ApprovalServiceLinkResponse], error) {
	if s.publicURL == "" {
		return nil, fmt.Errorf("%w: the engine does not know the address at which people reach it; set --public-url or Config.PublicURL, such as https://heddle.example.com", model.ErrRefused)
	}
	if err := wire.Text("by", req.Msg.GetBy()); err != nil {
		return nil, err
	}
	id, node, err := s.resolveSingleNode(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	if err := s.ownership.checkWorkflow(ctx, "Link", id); err != nil {
		return nil, err
	}
	secret, hash := access.NewSecret("")
	err = s.commander.Link(ctx, uid.Job{Workflow: id, Node: int32(node)}, hash, nameOnBehalfOf(ctx, req.Msg.GetBy()))
	return respond(&heddlev1.ApprovalServiceLinkResponse{Url: strings.TrimSuffix(s.publicURL, "/") + "/answer/" + secret}, err)
}

// Open shows the question of a link. Nothing changes: mail readers open links, too.
func (s *approvalService) Open(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceOpenRequest]) (*connect.Response[heddlev1.ApprovalServiceOpenResponse], error) {
	job, madeFor, err := s.approvals.Linked(ctx, access.Hash(req.Msg.GetLink()))
	if err != nil {
		return nil, err
	}
	j, q, err := s.readApproval(ctx, job)
	if err != nil {
		return nil, err
	}
	madeFor, _, _ = strings.Cut(madeFor, onBehalfSeparator) // people outside do not learn the names of tokens
	answer := &heddlev1.ApprovalServiceOpenResponse{Question: q, By: madeFor, Until: j.GetRunAt()}
	if hasEnded(j.GetState()) {
		answer.State, answer.Error = j.GetState(), withoutTokenName(j.GetError())
	}
	return connect.NewResponse(answer), nil
}

// Answer takes the answer of somebody with a link.
func (s *approvalService) Answer(ctx context.Context, req *connect.Request[heddlev1.ApprovalServiceAnswerRequest]) (*connect.Response[heddlev1.ApprovalServiceAnswerResponse], error) {
	link := access.Hash(req.Msg.GetLink())
	job, madeFor, err := s.approvals.Linked(ctx, link)
	if err != nil {
		return nil, err
	}
	if req.Msg.GetDecision().GetBy() != "" {
		return nil, wire.Invalid("decision.by", "%q: the link says who decides; leave it out", req.Msg.GetDecision().GetBy())
	}
	ctx = access.With(ctx, access.Caller{Name: madeFor, Role: access.Operator})
	a, err := s.decide(ctx, job, req.Msg.GetDecision(), link)
	return respond(&heddlev1.ApprovalServiceAnswerResponse{State: a.State, Error: withoutTokenName(a.Error), NotTaken: a.NotTaken}, err)
}

// decide ends an approval as the caller of ctx wants.
func (s *approvalService) decide(ctx context.Context, job uid.Job, d *heddlev1.Decision, link []byte) (model.Signalled, error) {
	if err := errors.Join(wire.Note("decision.reject", d.GetReject()), wire.Note("decision.note", d.GetNote())); err != nil {
		return model.Signalled{}, err
	}
	if d.GetReject() != "" {
		if d.GetNote() != "" || d.GetValuesJson() != "" {
			return model.Signalled{}, wire.Invalid("decision.reject", "is set, but so is what belongs to a yes, the note or the values; set only one of them")
		}
		return s.commander.Signal(ctx, job, model.Signal{Reject: d.GetReject(), Link: link})
	}
	_, q, err := s.readApproval(ctx, job)
	if err != nil {
		return model.Signalled{}, err
	}
	yes := approval.Decision{By: access.From(ctx).Name, At: time.Now().UTC().Truncate(time.Millisecond), Note: d.GetNote()}
	yes.Values, err = approval.Values(q, d.GetValuesJson())
	if err != nil {
		return model.Signalled{}, wire.ApprovalError("decision", err)
	}
	value, err := json.Marshal(yes)
	if err != nil {
		return model.Signalled{}, err
	}
	return s.commander.Signal(ctx, job, model.Signal{Value: value, Decided: true, Link: link})
}

// readApproval reads an approval with its question.
func (s *approvalService) readApproval(ctx context.Context, id uid.Job) (*heddlev1.Job, *heddlev1.Question, error) {
	j, err := s.reader.Job(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	if j.GetKind() != model.KindApproval {
		return nil, nil, fmt.Errorf("%w: job %s does not wait for a decision", model.ErrRefused, id)
	}
	q, err := approval.Read(j.GetArgs())
	return j, q, err
}

// onBehalfSeparator stands between who has decided and who has passed it on.
const onBehalfSeparator = ", through "

// nameOnBehalfOf returns how the record names somebody for whom the caller speaks.
func nameOnBehalfOf(ctx context.Context, by string) string {
	if caller := access.From(ctx).Name; caller != "" && caller != access.Anonymous && caller != by {
		return by + onBehalfSeparator + caller
	}
	return by
}

// withoutTokenName returns why an approval has failed, for people outside.
func withoutTokenName(why string) string {
	who, reason, rejected := strings.Cut(why, ": ")
	if !rejected {
		return why
	}
	who, _, _ = strings.Cut(who, onBehalfSeparator)
	return who + ": " + reason
}

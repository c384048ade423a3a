package api

import (
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxSubmissions is the most workflows of one unary call.
const maxSubmissions = 10_000

// Submit writes workflows. One that is at fault does not keep the others from
// being written; only when none could be, for a reason that passes, does the
// call itself fail.
func (s *workflowService) Submit(ctx context.Context, req *connect.Request[heddlev1.SubmitRequest]) (*connect.Response[heddlev1.SubmitResponse], error) {
	in := req.Msg.GetSubmissions()
	if len(in) == 0 {
		return nil, wire.Invalid("submissions", "is empty")
	}
	if len(in) > maxSubmissions {
		return nil, wire.Invalid("submissions", "%d submissions are over the limit of %d", len(in), maxSubmissions)
	}
	results := make([]*heddlev1.SubmitResult, len(in))
	subs := make([]model.Submission, 0, len(in))
	places := make([]int, 0, len(in))
	for i, m := range in {
		sub, err := s.limits.Submission(m)
		if err != nil {
			results[i] = refusedResult(m.GetId(), toConnectError(wire.Within(fmt.Sprintf("submissions[%d]", i), err)))
			continue
		}
		subs = append(subs, sub)
		places = append(places, i)
	}
	if len(subs) == 0 {
		return connect.NewResponse(&heddlev1.SubmitResponse{Results: results}), nil
	}
	var passing *connect.Error
	failed := 0
	for j, done := range s.submitter.Submit(ctx, subs) {
		id := subs[j].ID.String()
		if done.Err == nil {
			results[places[j]] = &heddlev1.SubmitResult{Id: id, Created: done.Created, Open: done.Open}
			if u := subs[j].Unique; u != nil {
				results[places[j]] = &heddlev1.SubmitResult{Id: done.Run.String(), Created: done.Created, Open: done.Open, Submitted: done.How, Unique: u.Key}
			}
			continue
		}
		e := s.errors.convertAndLog(ctx, req.Spec().Procedure, done.Err)
		results[places[j]] = refusedResult(id, e)
		if isTransient(e) {
			passing = e
			failed++
		}
	}
	if failed == len(in) {
		return nil, passing
	}
	return connect.NewResponse(&heddlev1.SubmitResponse{Results: results}), nil
}

// refusedResult is the result of a submission that was not written.
func refusedResult(id string, e *connect.Error) *heddlev1.SubmitResult {
	return &heddlev1.SubmitResult{Id: id, Code: e.Code().String(), Message: e.Message()}
}

// SubmitStream writes one workflow of any size. A part at fault ends the
// transaction.
func (s *workflowService) SubmitStream(ctx context.Context, stream *connect.ClientStream[heddlev1.SubmitStreamRequest]) (*connect.Response[heddlev1.SubmitStreamResponse], error) {
	if !stream.Receive() {
		if err := stream.Err(); err != nil {
			return nil, err
		}
		return nil, wire.Invalid("header", "is missing: the stream is empty")
	}
	first, ok := stream.Msg().GetPart().(*heddlev1.SubmitStreamRequest_Header)
	if !ok {
		return nil, wire.Invalid("header", "is missing: it must be the first message")
	}
	parts, header, err := s.limits.DecodeSubmission(first.Header)
	if err != nil {
		return nil, wire.Within("header", err)
	}
	var fault error
	last := false
	done, err := s.submitter.SubmitStream(ctx, header, func() (*model.Chunk, error) {
		if last {
			return nil, io.EOF
		}
		var chunk *model.Chunk
		chunk, fault = nextChunk(stream, parts)
		if fault != nil {
			return nil, fault
		}
		last = stream.Msg().GetLast()
		return chunk, nil
	})
	if fault != nil {
		return nil, fault
	}
	if err == nil {
		err = done.Err
	}
	if err != nil {
		return nil, err
	}
	res := &heddlev1.SubmitStreamResponse{Id: header.ID.String(), Created: done.Created, Nodes: int64(parts.Nodes())}
	if header.Unique != nil {
		res.Id, res.Submitted, res.Unique = done.Run.String(), done.How, header.Unique.Key
	}
	return connect.NewResponse(res), nil
}

// nextChunk receives and converts the next part of a stream. A stream that ends
// here was cut off by something between its sender and us: what came of it must
// not pass for the whole (I8).
func nextChunk(stream *connect.ClientStream[heddlev1.SubmitStreamRequest], parts *wire.SubmissionDecoder) (*model.Chunk, error) {
	if !stream.Receive() {
		if err := stream.Err(); err != nil {
			return nil, err
		}
		return nil, wire.Invalid("last", "is missing: the stream ended before its last chunk")
	}
	part, ok := stream.Msg().GetPart().(*heddlev1.SubmitStreamRequest_Chunk)
	if !ok {
		return nil, wire.Invalid("chunk", "is missing: only the first message is a header")
	}
	chunk, err := parts.Chunk(part.Chunk)
	return chunk, wire.Within("graph", err)
}

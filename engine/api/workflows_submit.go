package api

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxSubmissions bounds the workflows in one call of Submit.
const maxSubmissions = 10_000

// Submit stores workflows, and returns a result for each. An invalid one does not keep the others
// from being stored. The call as a whole fails only if all of them have failed for a transient
// reason, so that the client repeats it.
func (s *workflowService) Submit(ctx context.Context, req *connect.Request[heddlev1.SubmitRequest]) (*connect.Response[heddlev1.SubmitResponse], error) {
	messages := req.Msg.GetSubmissions()
	if len(messages) == 0 {
		return nil, wire.Invalid("submissions", "is empty")
	}
	if len(messages) > maxSubmissions {
		return nil, wire.Invalid("submissions", "%d submissions are over the limit of %d", len(messages), maxSubmissions)
	}
	caller := scopedCallerOf(ctx, s.limits)
	by := restrictionOf(ctx)
	isForeign, err := s.reach.foreignIDs(ctx, by, messages...)
	if err != nil {
		return nil, err
	}
	results := make([]*heddlev1.SubmitResult, len(messages))
	valid := make([]model.Submission, 0, len(messages))
	requestIndexes := make([]int, 0, len(messages)) // where each valid submission is in the request
	for i, m := range messages {
		if err := decodingFault(m); err != nil {
			results[i] = refusedResult("", toConnectError(wire.Within(fmt.Sprintf("submissions[%d]", i), err)))
			continue
		}
		if err := caller.confineSubmission(m); err != nil {
			results[i] = refusedResult(m.GetId(), toConnectError(err))
			continue
		}
		sub, err := s.limits.Submission(m)
		if err != nil {
			results[i] = refusedResult(m.GetId(), toConnectError(wire.Within(fmt.Sprintf("submissions[%d]", i), err)))
			continue
		}
		if isForeign[sub.ID] {
			results[i] = refusedResult(m.GetId(), toConnectError(by.DenyRun(sub.ID)))
			continue
		}
		sub.By = by
		valid = append(valid, sub)
		requestIndexes = append(requestIndexes, i)
	}
	if len(valid) == 0 {
		return connect.NewResponse(&heddlev1.SubmitResponse{Results: results}), nil
	}
	var lastTransientErr *connect.Error
	transientFailures := 0
	for i, submitted := range s.submitter.Submit(ctx, valid) {
		if submitted.Err == nil {
			results[requestIndexes[i]] = acceptedResult(&valid[i], submitted)
			continue
		}
		err := s.errors.convertAndLog(ctx, req.Spec().Procedure, submitted.Err)
		results[requestIndexes[i]] = refusedResult(valid[i].ID.String(), err)
		if isTransient(err) {
			lastTransientErr = err
			transientFailures++
		}
	}
	if transientFailures == len(messages) {
		return nil, lastTransientErr
	}
	return connect.NewResponse(&heddlev1.SubmitResponse{Results: results}), nil
}

// acceptedResult returns the result of a submission that has succeeded. With a unique key, it has
// the id of the run that does the work, which may be an earlier one.
func acceptedResult(sub *model.Submission, submitted model.Submitted) *heddlev1.SubmitResult {
	if sub.Unique == nil {
		return &heddlev1.SubmitResult{Id: sub.ID.String(), Created: submitted.Created, Open: submitted.Open}
	}
	return &heddlev1.SubmitResult{Id: submitted.Run.String(), Created: submitted.Created, Open: submitted.Open, Submitted: submitted.How, Unique: sub.Unique.Key}
}

// refusedResult returns the result of a submission that was not stored.
func refusedResult(id string, e *connect.Error) *heddlev1.SubmitResult {
	return &heddlev1.SubmitResult{Id: id, Code: e.Code().String(), Message: e.Message()}
}

// SubmitStream stores one workflow of any size, which arrives as a header and then chunks of its
// graph. It is still one transaction, so an invalid chunk rolls back all of it.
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
	if err := scopedCallerOf(ctx, s.limits).checkTenant(first.Header.GetTenant()); err != nil {
		return nil, err
	}
	decoder, sub, err := s.limits.DecodeSubmission(first.Header)
	if err != nil {
		return nil, wire.Within("header", err)
	}
	sub.By = restrictionOf(ctx)
	isForeign, err := s.reach.foreignIDs(ctx, sub.By, first.Header)
	if err != nil {
		return nil, err
	}
	if isForeign[sub.ID] {
		return nil, sub.By.DenyRun(sub.ID)
	}
	var chunkErr error // it says more than the error that the submitter makes of it
	gotLastChunk := false
	submitted, err := s.submitter.SubmitStream(ctx, sub, func() (*model.Chunk, error) {
		if gotLastChunk {
			return nil, io.EOF
		}
		var chunk *model.Chunk
		chunk, chunkErr = nextChunk(stream, decoder, scopedCallerOf(ctx, s.limits))
		if chunkErr != nil {
			return nil, chunkErr
		}
		gotLastChunk = stream.Msg().GetLast()
		return chunk, nil
	})
	if err := cmp.Or(chunkErr, err, submitted.Err); err != nil {
		return nil, err
	}
	res := &heddlev1.SubmitStreamResponse{Id: sub.ID.String(), Created: submitted.Created, Nodes: int64(decoder.Nodes())}
	if sub.Unique != nil {
		res.Id = submitted.Run.String()
		res.Submitted = submitted.How
		res.Unique = sub.Unique.Key
	}
	return connect.NewResponse(res), nil
}

// nextChunk receives and converts the next chunk of a stream. It is an error if the stream ends
// instead. Something such as a proxy has cut it off then, and a part of a graph must not be stored
// as the whole (I8).
func nextChunk(stream *connect.ClientStream[heddlev1.SubmitStreamRequest], parts *wire.SubmissionDecoder, caller scopedCaller) (*model.Chunk, error) {
	if !stream.Receive() {
		if err := stream.Err(); err != nil {
			return nil, err
		}
		return nil, wire.Invalid("last", "is missing: the stream ended before its last chunk")
	}
	part, ok := stream.Msg().GetPart().(*heddlev1.SubmitStreamRequest_Chunk)
	if !ok {
		return nil, wire.Invalid("chunk", "is missing: every message after the header must be a chunk")
	}
	if err := caller.confineGraph(part.Chunk); err != nil {
		return nil, err
	}
	chunk, err := parts.Chunk(part.Chunk)
	return chunk, wire.Within("graph", err)
}

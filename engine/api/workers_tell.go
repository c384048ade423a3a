package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Tell takes what handlers have told.
func (s *workerService) Tell(ctx context.Context, req *connect.Request[heddlev1.TellRequest]) (*connect.Response[heddlev1.TellResponse], error) {
	if n := len(req.Msg.GetNews()); n > maxNewsPerCall {
		return nil, wire.Invalid("news", "%d jobs are over the limit of %d", n, maxNewsPerCall)
	}
	news := make([]model.News, len(req.Msg.GetNews()))
	for i, n := range req.Msg.GetNews() {
		job, err := checkNews(n)
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("news[%d]", i), err)
		}
		news[i] = model.News{Job: job, JobNews: n}
	}
	// News that is refused does not keep the rest from being stored.
	news, refusal, err := s.ownership.filterNews(ctx, news)
	if err == nil {
		err = s.logs.Tell(ctx, news)
	}
	if err := cmp.Or(err, refusal); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.TellResponse{Followed: s.ownership.filterWorkflowIDs(ctx, s.followed.ids())}), nil
}

// checkNews checks what an attempt has told.
func checkNews(n *heddlev1.JobNews) (uid.Job, error) {
	job, err := wire.JobFromBytes(n.GetLease().GetWorkflowId(), n.GetLease().GetNode())
	if err != nil {
		return job, wire.Within("lease", err)
	}
	if len(n.GetProgress().GetNote()) > bounds.Note {
		return job, wire.Invalid("progress.note", "%d bytes are over the limit of %d", len(n.GetProgress().GetNote()), bounds.Note)
	}
	if err := wire.Note("progress.note", n.GetProgress().GetNote()); err != nil {
		return job, err
	}
	for i, c := range n.GetChunks() {
		if c.GetFirst() < 1 || c.GetLast() < c.GetFirst() {
			return job, wire.Invalid(fmt.Sprintf("chunks[%d]", i), "lines %d to %d are not numbered from 1", c.GetFirst(), c.GetLast())
		}
		if len(c.GetLines()) > maxLogChunkBytes {
			return job, wire.Invalid(fmt.Sprintf("chunks[%d].lines", i), "%d bytes are over the limit of %d", len(c.GetLines()), maxLogChunkBytes)
		}
	}
	return job, nil
}

package api

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxLogChunkBytes bounds one chunk of log lines.
	maxLogChunkBytes = 1 << 20
	// maxNewsPerCall bounds the jobs in one call of Tell.
	maxNewsPerCall = 100_000
)

// Tell stores the news of running jobs: their progress and their log lines. The response names the
// workflows that somebody is following, whose news the worker should send sooner.
func (s *workerService) Tell(ctx context.Context, req *connect.Request[heddlev1.TellRequest]) (*connect.Response[heddlev1.TellResponse], error) {
	if n := len(req.Msg.GetNews()); n > maxNewsPerCall {
		return nil, wire.Invalid("news", "%d jobs are over the limit of %d", n, maxNewsPerCall)
	}
	news := make([]model.News, len(req.Msg.GetNews()))
	for i, message := range req.Msg.GetNews() {
		job, err := checkNews(message)
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("news[%d]", i), err)
		}
		news[i] = model.News{Job: job, JobNews: message}
	}
	// News about foreign workflows fails the call, but only after the rest has been stored.
	allowed, refusal, err := s.ownership.filterNews(ctx, news)
	if err != nil {
		return nil, err
	}
	if err := s.logs.Tell(ctx, allowed); err != nil {
		return nil, err
	}
	if refusal != nil {
		return nil, refusal
	}
	followed := s.ownership.filterWorkflowIDs(ctx, s.followed.ids())
	return connect.NewResponse(&heddlev1.TellResponse{Followed: followed}), nil
}

// checkNews checks the progress and the log lines of one attempt, and returns its job.
func checkNews(news *heddlev1.JobNews) (uid.Job, error) {
	job, err := wire.JobFromBytes(news.GetLease().GetWorkflowId(), news.GetLease().GetNode())
	if err != nil {
		return job, wire.Within("lease", err)
	}
	if len(news.GetProgress().GetNote()) > bounds.Note {
		return job, wire.Invalid("progress.note", "%d bytes are over the limit of %d", len(news.GetProgress().GetNote()), bounds.Note)
	}
	if err := wire.Note("progress.note", news.GetProgress().GetNote()); err != nil {
		return job, err
	}
	for i, chunk := range news.GetChunks() {
		if chunk.GetFirst() < 1 || chunk.GetLast() < chunk.GetFirst() {
			return job, wire.Invalid(fmt.Sprintf("chunks[%d]", i), "lines %d to %d are not numbered from 1", chunk.GetFirst(), chunk.GetLast())
		}
		if len(chunk.GetLines()) > maxLogChunkBytes {
			return job, wire.Invalid(fmt.Sprintf("chunks[%d].lines", i), "%d bytes are over the limit of %d", len(chunk.GetLines()), maxLogChunkBytes)
		}
	}
	return job, nil
}

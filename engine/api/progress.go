package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// minProgressInterval is the shortest time between two answers to somebody who follows.
	minProgressInterval = 200 * time.Millisecond
	// progressRecheckInterval is when somebody who waits looks again without having heard of news.
	progressRecheckInterval = 2 * time.Second
	// lateLinesGrace may come for so long after the end of their job.
	lateLinesGrace = 2 * time.Second
	// readTokenGrace is how long a read token works after the end of its workflow, and tokenMost
	// how long one may have been made for.
	readTokenGrace       = time.Hour
	maxReadTokenLifetime = 30 * 24 * time.Hour
	// maxLogChunkBytes bounds the lines that come as one, and maxNews what comes with one call.
	maxLogChunkBytes = 1 << 20
	maxNewsPerCall   = 100_000
)

// Logs has what running jobs tell.
type Logs interface {
	// Tell returns when all that must last is durable.
	Tell(ctx context.Context, news []model.News) error
	// Progress returns how far a job or batch is; nil if no job has told.
	Progress(ctx context.Context, id uid.Workflow, node int32) (*heddlev1.JobProgress, error)
	// Lines returns what came behind the last answer, and where to continue.
	Lines(ctx context.Context, id uid.Workflow, node int32, after int64) (lines []*heddlev1.LogLine, next int64, more bool, err error)
	// CreateToken makes a read token; until may be zero.
	CreateToken(ctx context.Context, id uid.Workflow, until time.Time) (string, error)
	// FindToken returns the workflow that a read token is for, and whether it has a time.
	FindToken(ctx context.Context, token string) (id uid.Workflow, timed, known bool, err error)
}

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

// progressService is the ProgressService.
type progressService struct {
	workflows *workflowService // finds them
	logs      Logs
	followed  *followedWorkflows
	scheduler Scheduler
	// news tells when jobs have told something, watcher when they have changed.
	news, watcher Watcher
	cache         progressCache
}

var _ heddlev1connect.ProgressServiceHandler = (*progressService)(nil)

// Get returns how far a workflow, batch or job is.
func (s *progressService) Get(ctx context.Context, req *connect.Request[heddlev1.ProgressServiceGetRequest]) (*connect.Response[heddlev1.ProgressServiceGetResponse], error) {
	m := req.Msg
	visitor, visits := readTokenOf(ctx)
	if visits && m.GetWorkflowId() == "" {
		m.WorkflowId = visitor.workflow.String()
	}
	id, node, err := s.workflows.resolveTarget(ctx, m)
	if err != nil {
		return nil, err
	}
	if visits && id != visitor.workflow {
		return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this read token is for another workflow"))
	}
	wait, err := wire.Duration("wait", m.GetWait(), maxLongPoll)
	if err != nil {
		return nil, err
	}
	s.followed.add(id, wait)
	var seen *progressSnapshot
	err = s.pollUntilDone(ctx, id, wait, func(since time.Time) (done bool, err error) {
		seen, err = s.sharedSnapshot(ctx, id, node, since)
		return err == nil && seen.response.GetSeen() != m.GetSeen(), err
	})
	if err != nil {
		return nil, err
	}
	if visits && !visitor.hasOwnExpiry {
		root := seen
		if node != dag.Root {
			root, err = s.sharedSnapshot(ctx, id, dag.Root, time.Time{})
			if err != nil {
				return nil, err
			}
		}
		if !root.workflowEndedAt.IsZero() && time.UnixMicro(s.scheduler.Now()).Sub(root.workflowEndedAt) > readTokenGrace {
			return nil, connect.NewError(connect.CodeUnauthenticated, errInvalidReadToken)
		}
	}
	// It belongs to many callers, and some may not see all of it.
	return connect.NewResponse(proto.CloneOf(seen.response)), nil
}

// sharedSnapshot returns how far a node was after a time, or a moment ago if that is zero.
func (s *progressService) sharedSnapshot(ctx context.Context, id uid.Workflow, node dag.ID, since time.Time) (*progressSnapshot, error) {
	shared := s.cache.readingFor(uid.Job{Workflow: id, Node: int32(node)}, func(ctx context.Context) (*progressSnapshot, error) { return s.readSnapshot(ctx, id, node) })
	if since.IsZero() {
		return shared.Recent(ctx)
	}
	return shared.Since(ctx, since)
}

// pollUntilDone calls look until it is done or the time is over: at once, and after each change of
// the workflow.
func (s *progressService) pollUntilDone(ctx context.Context, id uid.Workflow, wait time.Duration, look func(since time.Time) (done bool, err error)) error {
	if wait == 0 {
		_, err := look(time.Time{})
		return err
	}
	end := time.Now().Add(wait)
	news, changes := s.news.Subscribe(id), s.watcher.Subscribe(id)
	defer news.Stop()
	defer changes.Stop()
	for since := (time.Time{}); ; since = time.Now() {
		done, err := look(since)
		left := time.Until(end)
		if done || err != nil || left <= 0 {
			return err
		}
		again := time.NewTimer(min(left, progressRecheckInterval))
		select {
		case <-news.Touched:
		case <-changes.Touched:
		case <-again.C:
		case <-ctx.Done():
		}
		again.Stop()
		if err := pace.Sleep(ctx, min(left, minProgressInterval)); err != nil {
			return err
		}
	}
}

// readSnapshot reads how far a node is.
func (s *progressService) readSnapshot(ctx context.Context, id uid.Workflow, node dag.ID) (*progressSnapshot, error) {
	out := &progressSnapshot{response: &heddlev1.ProgressServiceGetResponse{}}
	if node == dag.Root {
		w, err := s.workflows.reader.Workflow(ctx, id)
		if err != nil {
			return nil, err
		}
		if w.GetFinishedAt() != nil {
			out.workflowEndedAt = w.GetFinishedAt().AsTime()
		}
		out.response.State, out.response.Jobs = w.GetState(), w.GetJobs()
	} else {
		state, err := s.workflows.reader.NodeState(ctx, id, node)
		if err != nil {
			return nil, err
		}
		out.response.State = state.GetState()
		if _, _, running := s.scheduler.LeaseOf(uid.Job{Workflow: id, Node: int32(node)}); running && !state.GetEnded() {
			out.response.State = heddlev1.State_STATE_RUNNING
		}
	}
	told, err := s.logs.Progress(ctx, id, int32(node))
	if err != nil {
		return nil, err
	}
	out.response.Progress = told
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(out.response)
	if err != nil {
		return nil, err
	}
	hash := fnv.New64a()
	_, _ = hash.Write(text) // it does not fail
	out.response.Seen = strconv.FormatUint(hash.Sum64(), 36)
	return out, nil
}

// Logs returns what jobs have logged.
func (s *progressService) Logs(ctx context.Context, req *connect.Request[heddlev1.ProgressServiceLogsRequest]) (*connect.Response[heddlev1.ProgressServiceLogsResponse], error) {
	m := req.Msg
	id, node, err := s.workflows.resolveTarget(ctx, m)
	if err != nil {
		return nil, err
	}
	wait, err := wire.Duration("wait", m.GetWait(), maxLongPoll)
	if err != nil {
		return nil, err
	}
	if m.GetAfter() < 0 {
		return nil, wire.Invalid("after", "%d is negative", m.GetAfter())
	}
	if _, err := s.workflows.reader.NodeState(ctx, id, node); err != nil { // is it there?
		return nil, err
	}
	s.followed.add(id, wait)
	answer := &heddlev1.ProgressServiceLogsResponse{Next: m.GetAfter()}
	var quiet time.Time // since when nothing has come although all has ended
	err = s.pollUntilDone(ctx, id, wait, func(time.Time) (bool, error) {
		if wait > 0 && quiet.IsZero() {
			state, err := s.workflows.reader.NodeState(ctx, id, node)
			if err != nil {
				return false, err
			}
			if state.GetEnded() {
				quiet = time.Now()
			}
		}
		var err error
		answer.Lines, answer.Next, answer.More, err = s.logs.Lines(ctx, id, int32(node), answer.Next)
		answer.Ended = len(answer.Lines) == 0 && !quiet.IsZero() && time.Since(quiet) >= lateLinesGrace
		return len(answer.Lines) > 0 || answer.Ended, err
	})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(answer), nil
}

// CreateToken makes a read token.
func (s *progressService) CreateToken(ctx context.Context, req *connect.Request[heddlev1.ProgressServiceCreateTokenRequest]) (*connect.Response[heddlev1.ProgressServiceCreateTokenResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	d, err := wire.Duration("valid_for", req.Msg.GetValidFor(), maxReadTokenLifetime)
	if err != nil {
		return nil, err
	}
	if _, err := s.workflows.reader.NodeState(ctx, id, dag.Root); err != nil {
		return nil, err
	}
	var until time.Time
	if d > 0 {
		until = time.UnixMicro(s.scheduler.Now()).Add(d)
	}
	token, err := s.logs.CreateToken(ctx, id, until)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ProgressServiceCreateTokenResponse{Token: token}), nil
}

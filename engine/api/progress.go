package api

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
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

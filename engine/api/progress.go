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
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// minProgressInterval is the shortest time between two reads for a caller that waits for changes.
	minProgressInterval = 200 * time.Millisecond
	// progressRecheckInterval is how often a waiting caller reads again if no notification comes.
	progressRecheckInterval = 2 * time.Second
	// lateLinesGrace is how long after the end of a job its last log lines may still arrive.
	lateLinesGrace = 2 * time.Second
	// readTokenGrace is how long a read token without its own expiry works after its workflow has ended.
	readTokenGrace = time.Hour
	// maxReadTokenLifetime is the longest time for which a read token can be created.
	maxReadTokenLifetime = 30 * 24 * time.Hour
)

// Logs stores the progress and the log lines of jobs, which together are called their news. It also
// has the read tokens. engine/logs implements it.
type Logs interface {
	// Tell accepts news from a worker. It returns once the part that must be durable is committed.
	Tell(ctx context.Context, news []model.News) error
	// Progress returns how far a job or batch is, or nil if no job has reported progress.
	Progress(ctx context.Context, id uid.Workflow, node int32) (*heddlev1.JobProgress, error)
	// Lines returns the log lines behind the cursor after, and the cursor for the next call.
	Lines(ctx context.Context, id uid.Workflow, node int32, after int64) (lines []*heddlev1.LogLine, next int64, more bool, err error)
	// CreateToken creates a read token.
	CreateToken(ctx context.Context, allows model.ReadToken) (string, error)
	// FindToken returns what a read token allows.
	FindToken(ctx context.Context, token string) (allows model.ReadToken, found bool, err error)
}

// progressService implements the ProgressService, which reads the progress and the logs of jobs.
type progressService struct {
	workflows *workflowService // resolves paths, and has the Reader
	logs      Logs
	scheduler Scheduler
	followed  *followedWorkflows
	news      Watcher // notifies when jobs have sent progress or log lines
	watcher   Watcher // notifies when nodes have changed their state
	cache     progressCache
}

var _ heddlev1connect.ProgressServiceHandler = (*progressService)(nil)

// Get returns how far a workflow, batch or job is. If the request has the checksum of the last
// response in seen, Get can wait until the progress differs from that.
func (s *progressService) Get(ctx context.Context, req *connect.Request[heddlev1.ProgressServiceGetRequest]) (*connect.Response[heddlev1.ProgressServiceGetResponse], error) {
	m := req.Msg
	token, hasToken := readTokenOf(ctx)
	if hasToken && m.GetWorkflowId() == "" {
		m.WorkflowId = token.Workflow.String()
	}
	id, node, err := s.workflows.resolveTarget(ctx, m)
	if err != nil {
		return nil, err
	}
	if hasToken && id != token.Workflow {
		return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this read token is for another workflow"))
	}
	wait, err := wire.Duration("wait", m.GetWait(), maxLongPoll)
	if err != nil {
		return nil, err
	}
	s.followed.add(id, wait)
	var snapshot *progressSnapshot
	err = s.pollUntilDone(ctx, id, wait, func(notBefore time.Time) (done bool, err error) {
		snapshot, err = s.sharedSnapshot(ctx, id, node, notBefore)
		return err == nil && snapshot.response.GetSeen() != m.GetSeen(), err
	})
	if err != nil {
		return nil, err
	}
	if hasToken && token.ExpiresAt.IsZero() {
		if err := s.checkTokenGrace(ctx, id, node, snapshot); err != nil {
			return nil, err
		}
	}
	// Other callers share the snapshot, and the authorizer may clear fields of the response.
	return connect.NewResponse(proto.CloneOf(snapshot.response)), nil
}

// checkTokenGrace refuses a read token if its workflow ended more than readTokenGrace ago. snapshot
// is that of node, and saves a read if node is the workflow itself.
func (s *progressService) checkTokenGrace(ctx context.Context, id uid.Workflow, node dag.ID, snapshot *progressSnapshot) error {
	if node != dag.Root {
		var err error
		snapshot, err = s.sharedSnapshot(ctx, id, dag.Root, time.Time{})
		if err != nil {
			return err
		}
	}
	return s.checkGraceSince(snapshot.workflowEndedAt)
}

// checkGraceSince refuses a read token if endedAt is more than readTokenGrace ago. It is zero for open work.
func (s *progressService) checkGraceSince(endedAt time.Time) error {
	if !endedAt.IsZero() && time.UnixMicro(s.scheduler.Now()).Sub(endedAt) > readTokenGrace {
		return connect.NewError(connect.CodeUnauthenticated, errInvalidReadToken)
	}
	return nil
}

// Logs returns the lines that jobs have logged behind a cursor, and can wait for new ones.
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
	if _, err := s.workflows.reader.NodeState(ctx, id, node); err != nil { // the node must exist
		return nil, err
	}
	s.followed.add(id, wait)
	res := &heddlev1.ProgressServiceLogsResponse{Next: m.GetAfter()}
	var endSeenAt time.Time // when this call first found that the node has ended
	err = s.pollUntilDone(ctx, id, wait, func(time.Time) (bool, error) {
		if wait > 0 && endSeenAt.IsZero() {
			state, err := s.workflows.reader.NodeState(ctx, id, node)
			if err != nil {
				return false, err
			}
			if state.GetEnded() {
				endSeenAt = time.Now()
			}
		}
		var err error
		res.Lines, res.Next, res.More, err = s.logs.Lines(ctx, id, int32(node), res.Next)
		graceIsOver := !endSeenAt.IsZero() && time.Since(endSeenAt) >= lateLinesGrace
		res.Ended = len(res.Lines) == 0 && graceIsOver
		return len(res.Lines) > 0 || res.Ended, err
	})
	return respond(res, err)
}

// CreateToken creates a read token for a workflow that exists.
func (s *progressService) CreateToken(ctx context.Context, req *connect.Request[heddlev1.ProgressServiceCreateTokenRequest]) (*connect.Response[heddlev1.ProgressServiceCreateTokenResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	validFor, err := wire.Duration("valid_for", req.Msg.GetValidFor(), maxReadTokenLifetime)
	if err != nil {
		return nil, err
	}
	allows := model.ReadToken{Workflow: id}
	switch path := req.Msg.GetPublishedPath(); {
	case req.Msg.GetPublished():
		var flow uid.Job
		flow, err = s.findLiveFlow(ctx, id, path)
		// Retention removes a token with its run, so the token is stored with the newest one.
		allows = model.ReadToken{Workflow: flow.Workflow, PublishedPath: &path}
	case path != "":
		err = wire.Invalid("published_path", "is %q, but published is not set; set published, or omit the path", path)
	default:
		_, err = s.workflows.reader.NodeState(ctx, id, dag.Root)
	}
	if err != nil {
		return nil, err
	}
	if validFor > 0 {
		allows.ExpiresAt = time.UnixMicro(s.scheduler.Now()).Add(validFor)
	}
	token, err := s.logs.CreateToken(ctx, allows)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ProgressServiceCreateTokenResponse{Token: token, Published: req.Msg.GetPublished()}), nil
}

// pollUntilDone calls read at once, and again after each change of the workflow, until read is done
// or wait is over. What read returns must not be older than notBefore, which is zero the first time.
func (s *progressService) pollUntilDone(ctx context.Context, id uid.Workflow, wait time.Duration, read func(notBefore time.Time) (done bool, err error)) error {
	var notBefore time.Time
	if wait == 0 {
		_, err := read(notBefore)
		return err
	}
	deadline := time.Now().Add(wait)
	news := s.news.Subscribe(id)
	defer news.Stop()
	changes := s.watcher.Subscribe(id)
	defer changes.Stop()
	for {
		done, err := read(notBefore)
		timeLeft := time.Until(deadline)
		if done || err != nil || timeLeft <= 0 {
			return err
		}
		recheck := time.NewTimer(min(timeLeft, progressRecheckInterval))
		select {
		case <-news.Touched:
		case <-changes.Touched:
		case <-recheck.C:
		case <-ctx.Done():
		}
		recheck.Stop()
		if err := pace.Sleep(ctx, min(timeLeft, minProgressInterval)); err != nil {
			return err
		}
		notBefore = time.Now()
	}
}

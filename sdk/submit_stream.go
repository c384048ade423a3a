package heddle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/rules/overlay"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// submitStream sends a workflow that is too large for one message.
type submitStream struct {
	stream     *connect.ClientStreamForClient[heddlev1.SubmitStreamRequest, heddlev1.SubmitStreamResponse]
	cancel     context.CancelFunc
	submission *submission
	broken     bool // a send has failed; the response says why
	sentNodes  int64
	// minNodes is how many nodes the workflow has at least. Its sequences may add more.
	minNodes atomic.Int64
}

// encodeOrStream adds the graph of a workflow to its message if it fits into one chunk. Otherwise it streams the
// workflow while it encodes it, and the returned submission is already done.
func (c *Client) encodeOrStream(ctx context.Context, wf *Workflow, msg *heddlev1.Submission) (*submission, error) {
	s := &submission{id: msg.GetId(), msg: msg, done: make(chan struct{})}
	e := c.engines.Current.Load()
	var stream *submitStream
	defer func() { // also runs if a sequence panics
		if stream != nil {
			stream.cancel()
		}
	}()
	err := wf.Group.encode(c.codecs, func(chunk *heddlev1.Graph, last bool) error {
		if stream == nil && last {
			msg.Work = &heddlev1.Submission_Graph{Graph: chunk}
			return nil
		}
		if stream == nil {
			stream = openStream(ctx, e, wf, s)
		}
		return stream.send(chunk, last)
	})
	if stream == nil {
		if err != nil {
			return nil, err
		}
		s.size = proto.Size(msg)
		return s, nil
	}
	err = stream.finish(err)
	if err != nil {
		err = c.recoverStream(ctx, e, wf, s, err)
	}
	if err != nil {
		return nil, err
	}
	s.claimed = true
	close(s.done)
	return s, nil
}

// recoverStream streams a workflow again if err, the error of its first stream to e, allows that. Otherwise it returns that error.
func (c *Client) recoverStream(ctx context.Context, e *rpc.Engine, wf *Workflow, s *submission, err error) error {
	switch {
	case isFaultOfWork(err):
		return err
	case errors.Is(err, rpc.ErrResendInParts):
		return c.restream(ctx, wf, s)
	case rpc.CanRetry(rpc.TimeoutAsUnavailable(ctx, err), rpc.Repeatable) && ctx.Err() == nil && c.cfg.RetryFor > 0:
		c.switchEngine(e, err)
		return c.restream(ctx, wf, s)
	}
	return c.http.ExplainIfNotStarted(streamError(e.WithAddress(err)))
}

// openStream starts a stream, and sends the submission without its graph as the header.
func openStream(ctx context.Context, e *rpc.Engine, wf *Workflow, sub *submission) *submitStream {
	ctx, cancel := context.WithCancel(ctx)
	s := &submitStream{cancel: cancel, submission: sub}
	s.minNodes.Store(int64(len(wf.builder.nodes)))
	s.stream = rpc.API(e).Workflows.SubmitStream(rpc.WithNodeCount(ctx, &s.minNodes))
	s.stream.RequestHeader().Set(header.Nodes, strconv.Itoa(len(wf.builder.nodes)))
	head := &heddlev1.Submission{}
	overlay.Onto(head, sub.msg)
	head.Work = nil
	head.Repeat = sub.wasSent
	sub.wasSent = true
	s.broken = s.stream.Send(&heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Header{Header: head}}) != nil
	return s
}

// errStreamBroken stops the encoding when the stream takes no more. finish then reads the engine's reason.
var errStreamBroken = errors.New("stream broken")

// maxNodesPerMessage keeps the messages small, so that the engine stores some nodes while the next ones are on their way.
const maxNodesPerMessage = 1024

func (s *submitStream) send(chunk *heddlev1.Graph, last bool) error {
	for len(chunk.Nodes) > maxNodesPerMessage {
		if err := s.sendOne(&heddlev1.Graph{Nodes: chunk.Nodes[:maxNodesPerMessage]}, false); err != nil {
			return err
		}
		chunk.Nodes = chunk.Nodes[maxNodesPerMessage:]
	}
	return s.sendOne(chunk, last)
}

func (s *submitStream) sendOne(chunk *heddlev1.Graph, last bool) error {
	if s.broken {
		return errStreamBroken
	}
	s.sentNodes += int64(len(chunk.Nodes))
	s.minNodes.Store(max(s.minNodes.Load(), s.sentNodes))
	err := s.stream.Send(&heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Chunk{Chunk: chunk}, Last: last})
	switch {
	case errors.Is(err, io.EOF):
		s.broken = true
		return errStreamBroken
	case err != nil:
		return err
	}
	return nil
}

// finish ends the stream and reads the engine's answer. If encoding has failed,
// it aborts the stream instead, so that the engine keeps nothing.
func (s *submitStream) finish(err error) error {
	defer s.cancel()
	if err != nil && !errors.Is(err, errStreamBroken) {
		// Not CloseAndReceive: it ends the request properly, and the engine would
		// keep what it has of the workflow.
		s.cancel()
		if conn, cerr := s.stream.Conn(); cerr == nil {
			_ = conn.CloseResponse()
		}
		return err
	}
	res, err := s.stream.CloseAndReceive()
	if err != nil {
		return err
	}
	got := res.Msg.GetId()
	s.submission.submitted = res.Msg.GetSubmitted()
	if s.submission.submitted == "" && got != s.submission.id {
		return connect.NewError(connect.CodeInternal, fmt.Errorf("the engine responded for workflow %q instead of %q", got, s.submission.id))
	}
	s.submission.id = got
	return nil
}

// streamError returns the error of a stream for the user. A fault of the work stays as it is.
func streamError(err error) error {
	if isFaultOfWork(err) {
		return err
	}
	return callerr.FromConnect("submit", err)
}

// restream sends a workflow again after its first stream has failed, with the usual retries.
// That stream may have been stored, so the header says that this is a repeat.
func (c *Client) restream(ctx context.Context, wf *Workflow, s *submission) error {
	var workErr error
	_, err := call(ctx, c, "submit", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		stream := openStream(ctx, e, wf, s)
		defer stream.cancel()
		err := wf.Group.encode(c.codecs, stream.send)
		workErr = nil
		if isFaultOfWork(err) {
			workErr = err
		}
		err = stream.finish(err)
		if workErr != nil {
			err = errInvalidWork
		}
		return struct{}{}, err
	})
	if workErr != nil {
		return workErr
	}
	return err
}

// errInvalidWork hides a fault of the work from call. The error of a sequence may wrap one that call would retry.
var errInvalidWork = errors.New("the work is at fault")

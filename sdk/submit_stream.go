package heddle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// submitStream is one streamed submission.
type submitStream struct {
	stream *connect.ClientStreamForClient[heddlev1.SubmitStreamRequest, heddlev1.SubmitStreamResponse]
	cancel context.CancelFunc
	of     *submission
	broken bool
	sent   int64        // nodes
	nodes  atomic.Int64 // that the workflow has at least
}

func openStream(ctx context.Context, e *rpc.Engine, wf *Workflow, of *submission, repeat bool) *submitStream {
	ctx, cancel := context.WithCancel(ctx)
	s, head := &submitStream{cancel: cancel, of: of}, of.msg
	s.nodes.Store(int64(len(wf.b.nodes))) // without the jobs of sequences
	s.stream = rpc.API(e).Workflows.SubmitStream(rpc.WithNodeCount(ctx, &s.nodes))
	s.stream.RequestHeader().Set(header.Nodes, strconv.Itoa(len(wf.b.nodes)))
	h := &heddlev1.Submission{
		Id: head.GetId(), Name: head.GetName(), Root: head.GetRoot(), Headers: head.GetHeaders(), Tags: head.GetTags(), Repeat: repeat,
		Unique: head.GetUnique(), UniqueFor: head.GetUniqueFor(), OnConflict: head.GetOnConflict(), FreeOnFailure: head.GetFreeOnFailure(),
	}
	s.broken = s.stream.Send(&heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Header{Header: h}}) != nil
	return s
}

// errBroken stops the encoding: the engine has answered already, finish says what.
var errBroken = errors.New("stream broken")

// streamNodes are sent at once: the engine stores them while the next ones are on their way.
const streamNodes = 1024

func (s *submitStream) send(chunk *heddlev1.Graph, last bool) error {
	for len(chunk.Nodes) > streamNodes {
		if err := s.sendOne(&heddlev1.Graph{Nodes: chunk.Nodes[:streamNodes]}, false); err != nil {
			return err
		}
		chunk.Nodes = chunk.Nodes[streamNodes:]
	}
	return s.sendOne(chunk, last)
}

func (s *submitStream) sendOne(chunk *heddlev1.Graph, last bool) error {
	if s.broken {
		return errBroken
	}
	s.sent += int64(len(chunk.Nodes))
	s.nodes.Store(max(s.nodes.Load(), s.sent))
	err := s.stream.Send(&heddlev1.SubmitStreamRequest{Part: &heddlev1.SubmitStreamRequest_Chunk{Chunk: chunk}, Last: last})
	switch {
	case errors.Is(err, io.EOF):
		s.broken = true
		return errBroken
	case err != nil:
		return err
	}
	return nil
}

// finish ends the stream and reads the engine's answer. If encoding has failed,
// it aborts the stream instead, so that the engine keeps nothing.
func (s *submitStream) finish(err error) error {
	defer s.cancel()
	if err != nil && !errors.Is(err, errBroken) {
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
	s.of.how = res.Msg.GetSubmitted()
	if s.of.how == "" && got != s.of.id {
		return connect.NewError(connect.CodeInternal, fmt.Errorf("answered for workflow %q instead of %q", got, s.of.id))
	}
	s.of.id = got
	return nil
}

// fromStream leaves mistakes found while streaming as they are.
func fromStream(err error) error {
	if faulty(err) {
		return err
	}
	return callerr.FromConnect("submit", err)
}

// restream sends a workflow again after the first stream broke: it may have been
// persisted, so the engine is told that this is a repeat.
func (c *Client) restream(ctx context.Context, wf *Workflow, s *submission) error {
	var mistake error
	_, err := call(ctx, c, "submit", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		streaming := openStream(ctx, e, wf, s, true)
		defer streaming.cancel()
		err := wf.Group.encode(streaming.send)
		mistake = nil
		if faulty(err) {
			mistake = err
		}
		err = streaming.finish(err)
		if mistake != nil {
			err = errFaulty
		}
		return struct{}{}, err
	})
	if mistake != nil {
		return mistake
	}
	return err
}

// errFaulty ends a call for a work that cannot be submitted.
var errFaulty = errors.New("the work is at fault")

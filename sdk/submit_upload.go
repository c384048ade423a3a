package heddle

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// maxKeptBytes bounds the copy of a workflow that Submit keeps for its retries. A temporary file would have no such
// bound, but would put unencrypted arguments on disk. Tests lower it.
var maxKeptBytes = 64 << 20

// upload takes the chunks of a workflow from the encoder, and streams them or joins them into one message.
//
// An iterator may work only once, so a failed stream is repeated from a copy of the chunks. That happens inside add,
// while the iterator is suspended in its yield. The iterator therefore stays on the caller's goroutine.
type upload struct {
	client     *Client
	submission *submission
	minNodes   int // those that do not come from sequences
	retries    retrier

	stream *submitStream   // nil between tries
	whole  *heddlev1.Graph // nil unless the workflow is sent as one message

	kept      [][]byte // the chunks so far, marshalled, which takes a fraction of the memory
	spareRoom int      // in bytes; negative if there is no copy
}

// These errors of upload.add stop the encoder, and do not reach the caller.
var (
	errStored      = errors.New("the engine has accepted the workflow")
	errEncodeAgain = errors.New("the workflow has to be encoded again")
)

// encodeOrStream adds the graph of a workflow to its message if it fits into one chunk, or cannot be streamed. Otherwise
// it streams the workflow while it encodes it, and the returned submission is already done.
func (c *Client) encodeOrStream(ctx context.Context, wf *Workflow, msg *heddlev1.Submission) (*submission, error) {
	s := &submission{id: msg.GetId(), msg: msg, done: make(chan struct{})}
	u := &upload{client: c, submission: s, retries: c.newRetrier(clientCaller, "submit", rpc.Repeatable)}
	if mayBeDeferred(msg) { // the engine cannot keep a stream until another run has ended
		u.whole = &heddlev1.Graph{}
	}
	err := u.encode(ctx, wf)
	for errors.Is(err, errEncodeAgain) {
		err = u.encode(ctx, wf)
		if errors.Is(err, errUsedUp) {
			err = fmt.Errorf("submit: a request failed after more than %d MiB of jobs, and the workflow may or may not be stored: %w", maxKeptBytes>>20, err)
		}
	}
	switch {
	case errors.Is(err, errStored):
		s.claimed = true
		close(s.done)
		return s, nil
	case err != nil:
		return nil, err
	}
	msg.Work = &heddlev1.Submission_Graph{Graph: u.whole}
	s.size = proto.Size(msg)
	return s, nil
}

// encode passes the whole workflow to add. It returns nil only if the workflow is in u.whole.
func (u *upload) encode(ctx context.Context, wf *Workflow) error {
	defer func() { // also runs if an iterator panics
		if u.stream != nil {
			u.stream.abort()
		}
	}()
	nodes, sequences := wf.builder.size()
	u.minNodes = nodes
	u.spareRoom = maxKeptBytes
	if sequences == 0 {
		u.spareRoom = -1 // the workflow is in memory anyway
	}
	return wf.encode(ctx, u.client.codecs, func(chunk *heddlev1.Graph, last bool) error { return u.add(ctx, chunk, last) })
}

// add takes the next chunk. When it returns nil, all chunks so far are in the current stream or in u.whole.
func (u *upload) add(ctx context.Context, chunk *heddlev1.Graph, last bool) error {
	switch {
	case u.whole != nil:
		appendChunk(u.whole, chunk)
		return nil
	case last && !u.submission.wasSent:
		u.whole = chunk
		return nil
	}
	if err := u.keep(chunk); err != nil {
		return err
	}
	sendErr := u.send(ctx, chunk, last)
	for sendErr != nil || last {
		if err := u.finishTry(ctx, sendErr); err != nil {
			return err
		}
		if u.spareRoom < 0 {
			return errEncodeAgain
		}
		if u.whole != nil {
			return u.replay(last, func(chunk *heddlev1.Graph, last bool) error { return u.add(ctx, chunk, last) })
		}
		sendErr = u.replay(last, func(chunk *heddlev1.Graph, last bool) error { return u.send(ctx, chunk, last) })
	}
	return nil
}

// keep adds a chunk to the copy, or drops the copy if it grows too large.
func (u *upload) keep(chunk *heddlev1.Graph) error {
	if u.spareRoom < 0 {
		return nil
	}
	raw, err := proto.Marshal(chunk)
	if err != nil {
		return invalid(err)
	}
	u.kept = append(u.kept, raw)
	u.spareRoom -= len(raw)
	if u.spareRoom < 0 {
		u.kept = nil
	}
	return nil
}

// replay passes the chunks of the copy to emit. isComplete says whether the copy has the last chunk of the workflow.
func (u *upload) replay(isComplete bool, emit func(chunk *heddlev1.Graph, last bool) error) error {
	for i, raw := range u.kept {
		chunk := &heddlev1.Graph{}
		if err := proto.Unmarshal(raw, chunk); err != nil {
			return invalid(err)
		}
		if err := emit(chunk, isComplete && i == len(u.kept)-1); err != nil {
			return err
		}
	}
	return nil
}

// send writes a chunk to the current stream, which it opens if there is none.
func (u *upload) send(ctx context.Context, chunk *heddlev1.Graph, last bool) error {
	if u.stream == nil {
		u.stream = openStream(ctx, u.client.engines.Current.Load(), u.minNodes, u.submission)
	}
	return u.stream.send(chunk, last)
}

// finishTry ends the stream after its last chunk, or after sendErr. It returns nil if the workflow has to be sent again,
// errStored if the engine has accepted it, and otherwise the error for the caller.
func (u *upload) finishTry(ctx context.Context, sendErr error) error {
	stream := u.stream
	if stream == nil { // the copy could not be read
		return sendErr
	}
	u.stream = nil
	err := stream.finish(sendErr)
	switch {
	case err == nil:
		u.client.noteResponse(stream.engine)
		return errStored
	case isFaultOfWork(err):
		return err
	case u.retries.failures == 1:
		// RetryFor counts from the second failure, so that a long upload is not given up for two unrelated ones.
		err = afterProgressError{err}
	}
	err = u.retries.prepareRetry(ctx, stream.engine, err)
	if errors.Is(err, ErrRefused) && u.submission.msg.GetHeaders()[header.Origin] != "" {
		u.whole = &heddlev1.Graph{} // it may be a successor, which has to wait like a deferred workflow
		return nil
	}
	return err
}

package heddle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

var errCannotWatchPublished = errors.New("the engine does not support following a published state; upgrade it")

// WatchPublished follows what the flow at the path publishes, also across Again. It decodes the current state, and then each
// new one, into the variable that into points to, and yields nil. If the flow has not published anything yet, it waits.
//
//	var state Research
//	for err := range run.WatchPublished(ctx, "", &state) {
//
// It skips states that follow each other quickly, but never the last one. The loop ends after an error, and when the flow has
// ended, whatever its outcome.
func (r *Run) WatchPublished(ctx context.Context, path string, into any) iter.Seq[error] {
	return func(yield func(error) bool) {
		c, err := r.client()
		err = errors.Join(err, checkPointer("into", into))
		if err != nil {
			yield(err)
			return
		}
		req := &heddlev1.ProgressServicePublishedRequest{WorkflowId: r.id, Path: path, Wait: durationpb.New(followWait)}
		var last *heddlev1.ProgressServicePublishedResponse
		for last.GetOutcome() == heddlev1.Outcome_OUTCOME_UNSPECIFIED {
			res, err := c.nextPublished(ctx, req)
			if err != nil {
				yield(err)
				return
			}
			if res.GetPublished() && !bytes.Equal(res.GetState(), last.GetState()) {
				reflect.ValueOf(into).Elem().SetZero() // decoding alone would keep the fields and keys that the state has lost
				if err := unmarshalPayload(res.GetState(), into); err != nil {
					yield(fmt.Errorf("watch published: %w", err))
					return
				}
				if !yield(nil) {
					return
				}
			}
			last = res
			req.Seen = res.GetSeen()
			req.WorkflowId = res.GetWorkflowId() // retention may drop the earlier runs of a chain
		}
	}
}

func (c *Client) nextPublished(ctx context.Context, req *heddlev1.ProgressServicePublishedRequest) (*heddlev1.ProgressServicePublishedResponse, error) {
	return call(ctx, c, "watch published", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.ProgressServicePublishedResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, followWait+responseMargin)
		defer cancel()
		res, err := rpc.API(e).Progress.Published(ctx, connect.NewRequest(req))
		if rpc.IsUnknownMethod(err) {
			err = connect.NewError(connect.CodeFailedPrecondition, errCannotWatchPublished)
		}
		return messageOf(res, err)
	})
}

// PublishedToken is [Run.ReadToken] for a page that also shows what the flow at the path publishes. The page sends the token to
// heddle.v1.ProgressService/Published. It sees the whole state, even if the engine hides payloads from viewers.
//
// The token follows Again. With a validFor of 0, it works until an hour after the end of the flow. In any case, it
// ends when retention drops the run that was the live one when the token was made.
func (r *Run) PublishedToken(ctx context.Context, path string, validFor time.Duration) (string, error) {
	return r.createToken(ctx, &heddlev1.ProgressServiceCreateTokenRequest{Published: true, PublishedPath: path}, validFor)
}

package api

import (
	"cmp"
	"context"
	"errors"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// These bound a response of ListResults, so that gRPC clients take it by default. A larger result comes alone.
const (
	maxListedResults     = 1000
	maxListedResultBytes = 3 << 20
)

// errPageIsFull stops the read of results.
var errPageIsFull = errors.New("the page of results is full")

// ListResults returns one page of what Results would stream, for clients that cannot read a stream.
func (s *workflowService) ListResults(ctx context.Context, req *connect.Request[heddlev1.ListResultsRequest]) (*connect.Response[heddlev1.ListResultsResponse], error) {
	m := req.Msg
	id, idErr := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	from, fromErr := wire.Node("from_node", m.GetFromNode())
	after, afterErr := wire.Node("after", m.GetAfter())
	if err := cmp.Or(idErr, fromErr, afterErr, wire.Path("path", m.GetPath())); err != nil {
		return nil, err
	}
	res := &heddlev1.ListResultsResponse{}
	size := 0
	isBatch, err := s.reader.Results(ctx, id, from, m.GetPath(), after, func(results []*heddlev1.Result) error {
		for _, result := range results {
			size += proto.Size(result)
			if n := len(res.Results); n == maxListedResults || (n > 0 && size > maxListedResultBytes) {
				res.Next = res.Results[n-1].GetNode()
				return errPageIsFull
			}
			res.Results = append(res.Results, result)
		}
		return nil
	})
	if err != nil && !errors.Is(err, errPageIsFull) {
		return nil, err
	}
	res.Batch = isBatch || res.Next != 0
	return connect.NewResponse(res), nil
}

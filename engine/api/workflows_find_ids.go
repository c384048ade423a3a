package api

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// IDs finds workflows by the beginning of their ids, the newest first.
type IDs interface {
	Find(ctx context.Context, prefix string, limit int) ([]uid.Workflow, error)
}

const (
	maxFoundIDs     = 100
	defaultFoundIDs = 10
)

// FindIds completes an abbreviated id: it returns the ids of the workflows that begin with a prefix.
// A slash and the path or number of a node may follow the prefix. If exactly one workflow matches,
// the result is then the id of that node.
func (s *workflowService) FindIds(ctx context.Context, req *connect.Request[heddlev1.FindIdsRequest]) (*connect.Response[heddlev1.FindIdsResponse], error) {
	prefix, path, _ := strings.Cut(req.Msg.GetPrefix(), "/")
	limit := cmp.Or(req.Msg.GetLimit(), defaultFoundIDs)
	if err := wire.Between("limit", limit, 1, maxFoundIDs); err != nil {
		return nil, err
	}
	if err := wire.Path("prefix", path); err != nil {
		return nil, err
	}
	found, err := s.ids.Find(ctx, prefix, int(limit))
	if err != nil {
		return nil, err
	}
	res := &heddlev1.FindIdsResponse{}
	for _, id := range found {
		res.Ids = append(res.Ids, id.String())
	}
	if path != "" && len(found) == 1 {
		number, err := s.nodeNumberText(ctx, found[0], path)
		if err != nil {
			return nil, err
		}
		res.Ids[0] += "/" + number
	}
	return connect.NewResponse(res), nil
}

// nodeNumberText returns the number of a node in decimal. If pathOrNumber is a number already, it is not checked.
func (s *workflowService) nodeNumberText(ctx context.Context, id uid.Workflow, pathOrNumber string) (string, error) {
	if _, err := strconv.ParseUint(pathOrNumber, 10, 31); err == nil {
		return pathOrNumber, nil
	}
	node, _, err := s.reader.Resolve(ctx, id, dag.Root, pathOrNumber)
	return strconv.Itoa(int(node)), err
}

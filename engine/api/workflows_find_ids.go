package api

import (
	"context"
	"strconv"
	"strings"

	"connectrpc.com/connect"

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

// FindIds returns the ids that begin with a text. What follows a slash names a node.
func (s *workflowService) FindIds(ctx context.Context, req *connect.Request[heddlev1.FindIdsRequest]) (*connect.Response[heddlev1.FindIdsResponse], error) {
	prefix, path, _ := strings.Cut(req.Msg.GetPrefix(), "/")
	limit := req.Msg.GetLimit()
	if limit == 0 {
		limit = defaultFoundIDs
	}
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
		node := path
		if _, err := strconv.ParseUint(path, 10, 31); err != nil {
			n, _, err := s.reader.Resolve(ctx, found[0], 0, path)
			if err != nil {
				return nil, err
			}
			node = strconv.Itoa(int(n))
		}
		res.Ids[0] += "/" + node
	}
	return connect.NewResponse(res), nil
}

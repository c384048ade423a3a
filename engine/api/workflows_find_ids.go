package api

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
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
	found, err := s.findIDsInReach(ctx, prefix, int(limit))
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

// findIDsInReach is IDs.Find without the runs that are out of the caller's reach.
func (s *workflowService) findIDsInReach(ctx context.Context, prefix string, limit int) ([]uid.Workflow, error) {
	by := restrictionOf(ctx)
	if by == nil {
		return s.ids.Find(ctx, prefix, limit)
	}
	found, err := s.ids.Find(ctx, prefix, maxFoundIDs)
	if err != nil {
		return nil, err
	}
	if len(found) == maxFoundIDs { // one id of the caller's among these would wrongly look like the only one
		return nil, wire.Invalid("prefix", "too many ids begin with %q; use a longer prefix", prefix)
	}
	var claims []model.Claim
	for _, id := range found {
		claims = append(claims, model.Claim{By: by, Run: id})
	}
	answers, err := s.reach.decideAfterImport(ctx, claims)
	var inReach []uid.Workflow
	for i, answer := range answers {
		if answer == model.InReach && len(inReach) < limit {
			inReach = append(inReach, found[i])
		}
	}
	return inReach, err
}

// nodeNumberText returns the number of a node in decimal. If pathOrNumber is a number already, it is not checked.
func (s *workflowService) nodeNumberText(ctx context.Context, id uid.Workflow, pathOrNumber string) (string, error) {
	if _, err := strconv.ParseUint(pathOrNumber, 10, 31); err == nil {
		return pathOrNumber, nil
	}
	node, _, err := s.reader.Resolve(ctx, id, dag.Root, pathOrNumber)
	if errors.Is(err, model.ErrNotFound) { // a large addition may have yet to store the node
		if err := s.commander.AwaitUpdates(ctx, id); err != nil {
			return "", err
		}
		node, _, err = s.reader.Resolve(ctx, id, dag.Root, pathOrNumber)
	}
	return strconv.Itoa(int(node)), err
}

package create

import (
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
)

// Route is a queue and a kind. Rows refer to it by a number.
type Route struct{ Queue, Kind string }

// DefaultQueue is the queue of jobs that name none.
const DefaultQueue = "default"

// RoutesOf appends the routes of the jobs among nodes to routes, where a route may then occur more than once. It refuses
// invalid queues and kinds, and nodes that are not either a job or a batch. first is the number of nodes[0] in errors.
func RoutesOf(routes []Route, first int32, nodes []model.NewNode) ([]Route, error) {
	const recentRoutes = 8 // the stages of a pipeline's items repeat
	for i := range nodes {
		n := &nodes[i]
		if (n.Job == nil) == (n.Batch == nil) {
			return nil, fmt.Errorf("%s: %w", DescribeNode(first+int32(i), n.Name), tables.Invalid("must be either a job or a batch"))
		}
		if n.Job == nil {
			continue
		}
		route := Route{Queue: n.Job.Queue, Kind: n.Job.Kind}
		if route.Queue == "" {
			route.Queue = DefaultQueue
		}
		if slices.Contains(routes[max(0, len(routes)-recentRoutes):], route) {
			continue
		}
		err := errors.Join(tables.CheckText("kind", route.Kind, tables.MaxNameBytes), tables.CheckText("queue", route.Queue, tables.MaxNameBytes))
		if route.Kind == "" {
			err = tables.Invalid("kind is empty")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", DescribeNode(first+int32(i), n.Name), err)
		}
		routes = append(routes, route)
	}
	return routes, nil
}

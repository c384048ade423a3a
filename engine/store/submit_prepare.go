package store

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// graphLimits returns how many nodes and edges a workflow may have, including those that are added later.
func (s *Store) graphLimits() dag.Limits {
	return dag.Limits{Nodes: s.config.MaxNodes, Edges: max(dag.DefaultLimits.Edges, 5*s.config.MaxNodes)}
}

// planSubmission checks a submission, and turns it into rows. It also creates the routes and partitions that the rows
// need. If the submission is at fault, the error wraps model.ErrInvalid.
func (s *Store) planSubmission(ctx context.Context, sub *model.Submission, now, submittedAt time.Time) (*create.Plan, error) {
	if err := checkID(sub.ID, submittedAt); err != nil {
		return nil, err
	}
	routes, err := create.RoutesOf(nil, 1, sub.Nodes)
	if err != nil {
		return nil, err
	}
	edition := s.routes.Edition()
	if err := s.routes.Add(ctx, routes); err != nil {
		return nil, err
	}
	if err := s.ensureDay(ctx, tables.DayOf(uid.Time(sub.ID))); err != nil {
		return nil, err
	}
	makePlan := s.planGraph
	if sub.Lone {
		makePlan = s.planLone
	}
	p, err := makePlan(sub, now)
	if err != nil {
		return nil, err
	}
	p.RoutesEdition = edition
	p.Unique = sub.Unique
	p.By = sub.By
	p.Owner = cmp.Or(sub.Owner, s.ownerOf(sub.By, "")) // not its author, which may only have run the flow that starts it
	p.Author = sub.Author
	return p, nil
}

// planLone plans a lone job, which gets a row of jobs and none of workflows.
func (s *Store) planLone(sub *model.Submission, now time.Time) (*create.Plan, error) {
	if len(sub.Nodes) != 1 || sub.Nodes[0].Job == nil || len(sub.Edges) != 0 {
		return nil, tables.Invalid("a standalone job is one job without edges: got %d nodes and %d edges", len(sub.Nodes), len(sub.Edges))
	}
	planner := &create.Planner{Config: s.plannerConfig(), ID: sub.ID, Now: now}
	const (
		noBatch             = -1
		noInheritedPriority = 0
		released            = true
	)
	row, err := planner.PlanJob(1, &sub.Nodes[0], noBatch, noInheritedPriority, released)
	if err != nil {
		return nil, err
	}
	row.Flags |= create.RunFlags(sub)
	inherited := inheritanceOf(sub)
	inherited.addTo(&row, 0)
	plan := &create.Plan{ID: sub.ID, Lone: true, Repeat: sub.Repeat, Now: now.UnixMicro(), Nodes: 1, Jobs: []create.JobRow{row}, RowCount: 1}
	asSent := sub.Nodes[0].Job.AsSent
	plan.QueueFromKind = asSent != nil && asSent.Queue == create.DefaultQueue
	plan.AddReady(&row)
	return plan, nil
}

// planGraph plans a graph that is not streamed. It has all edges, so it counts the parents and children of each node itself.
func (s *Store) planGraph(sub *model.Submission, now time.Time) (*create.Plan, error) {
	planner, err := create.NewGraphPlanner(s.plannerConfig(), sub, now)
	if err != nil {
		return nil, err
	}
	p := &create.Plan{ID: sub.ID, Repeat: sub.Repeat, Now: now.UnixMicro(), Name: sub.Name, Headers: sub.Headers}
	parents, children := create.CountParentsAndChildren(len(sub.Nodes), sub.Edges)
	p.Jobs = make([]create.JobRow, 0, len(sub.Nodes))
	inherited := inheritanceOf(sub)
	for i := range sub.Nodes {
		n := sub.Nodes[i]
		n.Parents = parents[i]
		n.Children = children[i]
		row, err := planner.AddNode(&n)
		if err != nil {
			return nil, err
		}
		if row == nil { // the node is a batch
			continue
		}
		inherited.addTo(row, i)
		p.Jobs = append(p.Jobs, *row)
		if row.State == tables.StateReleased {
			p.AddReady(row)
		}
	}
	p.Edges = make([]dag.Edge, len(sub.Edges))
	for i, e := range sub.Edges {
		p.Edges[i] = planner.AddEdge(e)
	}
	if err := planner.Finish(p); err != nil {
		return nil, err
	}
	p.Batches[0].Flags |= create.RunFlags(sub)
	p.RowCount = 1 + len(p.Jobs) + len(p.Batches) + len(p.Edges)
	return p, nil
}

// checkID refuses an id that is not a UUIDv7, or whose time is more than a day from now. With an older id, a repeated
// submission could come after retention has removed the first. For a later one, there may be no partition.
func checkID(id uid.Workflow, now time.Time) error {
	version := id[6] >> 4
	variant := id[8] >> 6
	if version != 7 || variant != 2 {
		return tables.Invalid("id %s is not a UUIDv7", id)
	}
	if off := uid.Time(id).Sub(now); off.Abs() > bounds.IDWindow {
		return tables.Invalid("id %s: its timestamp %s is more than a day off the database's clock, "+
			"%s; generate a new id, and check the clocks of the caller, the engine and Postgres",
			id, uid.Time(id).Format(time.RFC3339), now.Format(time.RFC3339))
	}
	return nil
}

// submitError adds the id of a submission to an error. A refusal stays as it is, because the submitter gets it beside
// the id, and its text has to begin with the kind of the error.
func submitError(id uid.Workflow, err error) error {
	if Refused(err) {
		return err
	}
	return fmt.Errorf("submit %s: %w", id, err)
}

func (s *Store) plannerConfig() create.Config {
	return create.Config{RouteID: s.routes.ID, MaxBody: s.config.MaxBody, Limits: s.graphLimits()}
}

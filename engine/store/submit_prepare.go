package store

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// graphLimits are the limits of a workflow, also of one that grows.
func (s *Store) graphLimits() dag.Limits {
	return dag.Limits{Nodes: s.config.MaxNodes, Edges: max(dag.DefaultLimits.Edges, 5*s.config.MaxNodes)}
}

// planSubmission checks a submission, made at made, and turns it into rows. Errors of the submission
// wrap model.ErrInvalid; others are the database's.
func (s *Store) planSubmission(ctx context.Context, sub *model.Submission, now, submittedAt time.Time) (*create.Plan, error) {
	if err := checkID(sub.ID, submittedAt); err != nil {
		return nil, err
	}
	names, err := create.RoutesOf(nil, 1, sub.Nodes)
	if err != nil {
		return nil, err
	}
	edition := s.routes.Edition()
	if err := s.routes.Add(ctx, names); err != nil {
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
	if err == nil {
		p.Edition, p.Unique = edition, sub.Unique
	}
	return p, err
}

func (s *Store) planLone(sub *model.Submission, now time.Time) (*create.Plan, error) {
	if len(sub.Nodes) != 1 || sub.Nodes[0].Job == nil || len(sub.Edges) != 0 {
		return nil, tables.Invalid("a lone job is one job without edges: got %d nodes and %d edges", len(sub.Nodes), len(sub.Edges))
	}
	p := &create.Planner{Config: s.plannerConfig(), ID: sub.ID, Now: now}
	row, err := p.PlanJob(1, &sub.Nodes[0], -1, 0, true)
	if err != nil {
		return nil, err
	}
	row.Flags |= create.RunFlags(sub)
	plan := &create.Plan{ID: sub.ID, Lone: true, Repeat: sub.Repeat, Now: now.UnixMicro(), Nodes: 1, Jobs: []create.JobRow{row}, RowCount: 1}
	plan.AddReady(&row)
	return plan, nil
}

// planGraph plans a submission whose edges are at hand: it counts them itself.
func (s *Store) planGraph(sub *model.Submission, now time.Time) (*create.Plan, error) {
	g, err := create.NewGraphPlanner(s.plannerConfig(), sub, now)
	if err != nil {
		return nil, err
	}
	p := &create.Plan{ID: sub.ID, Repeat: sub.Repeat, Now: now.UnixMicro(), Name: sub.Name, Headers: sub.Headers}
	parents, children := create.Degrees(len(sub.Nodes), sub.Edges)
	p.Jobs = make([]create.JobRow, 0, len(sub.Nodes))
	for i := range sub.Nodes {
		n := sub.Nodes[i]
		n.Parents, n.Children = parents[i], children[i]
		row, err := g.AddNode(&n)
		if err != nil {
			return nil, err
		}
		if row == nil {
			continue
		}
		p.Jobs = append(p.Jobs, *row)
		if row.State == tables.StateReleased {
			p.AddReady(row)
		}
	}
	p.Edges = make([]dag.Edge, len(sub.Edges))
	for i, e := range sub.Edges {
		p.Edges[i] = g.AddEdge(e)
	}
	if err := g.Finish(p); err != nil {
		return nil, err
	}
	p.Batches[0].Flags |= create.RunFlags(sub)
	p.RowCount = 1 + len(p.Jobs) + len(p.Batches) + len(p.Edges)
	return p, nil
}

// checkID refuses ids that lie outside the window of a day around the
// database's clock: a repeat of one older could follow its own retention, and
// the partitions are only kept ahead for a while.
func checkID(id uid.Workflow, now time.Time) error {
	if id[6]>>4 != 7 || id[8]>>6 != 2 {
		return tables.Invalid("id %s is not a UUIDv7", id)
	}
	if off := uid.Time(id).Sub(now); off.Abs() > bounds.IDWindow {
		return tables.Invalid("id %s: its time %s is more than a day off the database's clock, %s; make a new id, and check the clocks of the caller, the engine and Postgres",
			id, uid.Time(id).Format(time.RFC3339), now.Format(time.RFC3339))
	}
	return nil
}

// submitError says which submission failed. What is the submitter's own fault is
// answered to him under its id, and begins with the word for it.
func submitError(id uid.Workflow, err error) error {
	if Refused(err) {
		return err
	}
	return fmt.Errorf("submit %s: %w", id, err)
}

func (s *Store) plannerConfig() create.Config {
	return create.Config{RouteID: s.routes.ID, MaxBody: s.config.MaxBody, Limits: s.graphLimits()}
}

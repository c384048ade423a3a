package store

import (
	"bytes"
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// setResultsOfRepeats sets the results of submissions whose ids are taken. One that equals the stored run succeeds, and
// any other gets model.ErrAlreadyExists.
func (s *Store) setResultsOfRepeats(ctx context.Context, q *db.Queries, repeats []*create.Plan) error {
	if len(repeats) == 0 {
		return nil
	}
	graphs, lone := splitGraphsAndLone(repeats)
	same := map[uid.Workflow]bool{}
	if len(graphs) > 0 {
		rows, err := q.WorkflowDigests(ctx, planIDs(graphs))
		if err != nil {
			return err
		}
		digests := map[uid.Workflow][]byte{}
		for _, r := range rows {
			digests[r.ID] = r.Digest
		}
		for _, p := range graphs {
			same[p.ID] = digests[p.ID] != nil && bytes.Equal(digests[p.ID], p.Digest)
		}
	}
	if len(lone) > 0 {
		if err := s.compareLone(ctx, q, lone, same); err != nil {
			return err
		}
	}
	for _, p := range repeats {
		p.Result = model.Submitted{ID: p.ID, Created: p.HadDoubtfulCommit, Nodes: p.Nodes}
		if p.HadDoubtfulCommit {
			// The doubtful COMMIT has probably created the run, and its jobs may have started since. So the dispatcher
			// gets only their streams, and reads the rows from the table.
			for i := range p.Ready {
				p.Lanes.Add(&p.Ready[i])
			}
			p.Result.Lanes = p.Lanes.List()
		}
		if !same[p.ID] {
			p.Result = model.Submitted{ID: p.ID, Err: alreadyExists(p.ID)}
		}
	}
	return nil
}

func alreadyExists(id uid.Workflow) error {
	return fmt.Errorf("workflow %s %w with other content", id, model.ErrAlreadyExists)
}

// compareLone sets same[id] for each lone job: whether the stored job has the same queue, kind and arguments.
func (s *Store) compareLone(ctx context.Context, q *db.Queries, lone []*create.Plan, same map[uid.Workflow]bool) error {
	rows, err := q.FindFirstJobs(ctx, db.FindFirstJobsParams(tables.SpanOf(planIDs(lone))))
	if err != nil {
		return err
	}
	storedRows := make(map[uid.Workflow]db.FindFirstJobsRow, len(rows))
	var payloadParams db.ReadPayloadsParams
	for _, r := range rows {
		storedRows[r.WorkflowID] = r
		if r.Flags&tables.FlagArgsInPayloads != 0 {
			payloadParams.WorkflowIds = append(payloadParams.WorkflowIds, r.WorkflowID)
			payloadParams.Nodes = append(payloadParams.Nodes, 1)
		}
	}
	bodies := map[uid.Workflow][]byte{}
	if len(payloadParams.Nodes) > 0 {
		payloadParams.Slot = tables.SlotArgs
		payloadParams.First, payloadParams.Last = tables.BoundsOf(payloadParams.WorkflowIds)
		payloads, err := q.ReadPayloads(ctx, payloadParams)
		if err != nil {
			return err
		}
		for _, p := range payloads {
			bodies[p.WorkflowID] = p.Body
		}
	}
	for _, p := range lone {
		row, ok := storedRows[p.ID]
		args := row.Args
		submittedArgs := p.Jobs[0].Args
		if row.Flags&tables.FlagArgsInPayloads != 0 {
			args = bodies[p.ID]
		}
		if p.Jobs[0].Payload != nil {
			submittedArgs = p.Jobs[0].Payload
		}
		if !ok || !bytes.Equal(args, submittedArgs) {
			continue
		}
		same[p.ID], err = s.fitsRoute(ctx, q, p, row.Route)
		if err != nil {
			return err
		}
	}
	return nil
}

// fitsRoute reports whether storedRoute can be the route of an earlier submission of the same lone job. The default queue
// of its kind may have changed since then, or somebody may have moved the job.
func (s *Store) fitsRoute(ctx context.Context, q *db.Queries, p *create.Plan, storedRoute int32) (bool, error) {
	if storedRoute == p.Jobs[0].Route {
		return true, nil
	}
	if !p.QueueFromKind {
		if wasMoved, err := q.WasMoved(ctx, p.ID); !wasMoved {
			return false, err
		}
	}
	stored, err := s.Route(ctx, storedRoute)
	if err != nil {
		return false, err
	}
	planned, err := s.Route(ctx, p.Jobs[0].Route)
	return stored.Kind == planned.Kind, err
}

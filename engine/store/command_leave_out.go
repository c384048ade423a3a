package store

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// LeaveOut keeps jobs from ever starting again. It also stores keys in the workflow, and jobs that are added later with
// one of those keys are left out too. A repeat changes nothing.
func (s *Store) LeaveOut(ctx context.Context, reign model.Reign, id uid.Workflow, req model.LeaveOut, leases Leases) (model.LeftOut, model.Effects, error) {
	var result model.LeftOut
	c := command{name: "leave out jobs of", id: id, leases: leases, skipAudit: true, isImmediate: true}
	c.prepare = func(cmd *lockedCommand) (err error) {
		cmd.promoteLoneJob()
		cmd.queueLeftOutKeys(req.Keys)
		result, err = cmd.leaveOut(req.Jobs, req.Reason)
		return err
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return result, effects, err
}

// LeftOutKeys returns those of the keys that a workflow leaves out. If keys is empty, it returns any one such key.
func (s *Store) LeftOutKeys(ctx context.Context, id uid.Workflow, keys []string) ([]string, error) {
	if len(keys) == 0 {
		return db.New(s.mainPool).AnyLeftOut(ctx, id)
	}
	rows, err := db.New(s.mainPool).LeftOutAmong(ctx, db.LeftOutAmongParams{Ids: slices.Repeat([]uid.Workflow{id}, len(keys)), Keys: keys})
	var leftOut []string
	for _, row := range rows {
		leftOut = append(leftOut, row.Key)
	}
	return leftOut, err
}

// promoteLoneJob makes the run a graph if it is a lone job. Only the members of a graph can be skipped, and the stored
// keys are removed only together with a row of workflows.
func (cmd *lockedCommand) promoteLoneJob() {
	if cmd.lone != nil {
		cmd.lone.queuePromotion(cmd.tx, cmd.graph.id)
		cmd.graph.rootImplied = false
	}
}

// queueLeftOutKeys stores the keys by which jobs that are added later are left out.
func (cmd *lockedCommand) queueLeftOutKeys(keys []string) {
	if len(keys) == 0 {
		return
	}
	cmd.tx.queue(db.RememberLeftOutSQL, cmd.graph.id, keys)
	cmd.tx.queue(db.AddAuditSQL, cmd.graph.id, int32(dag.Root), "leave out later", access.Note(cmd.ctx), access.From(cmd.ctx).Name)
}

// leaveOut adds the events that leave jobs out, and stores the reason with those that were not left out before.
// The result lists the jobs for which it comes too late, because they have succeeded or are running.
func (cmd *lockedCommand) leaveOut(jobs []dag.ID, reason string) (result model.LeftOut, err error) {
	if err := cmd.loadNodes(jobs...); err != nil {
		return result, err
	}
	var newlyLeftOut []int32
	for _, id := range jobs {
		row, known := cmd.graph.rows[id]
		switch {
		case !known:
			return result, fmt.Errorf("%w: node %d", model.ErrNotFound, id)
		case row.before.Outcome == dag.Succeeded:
			result.Succeeded = append(result.Succeeded, int32(id))
		case row.before.State == dag.Released && cmd.graph.isRunning(cmd.leases, int32(id)):
			result.Running = append(result.Running, int32(id))
		}
		if !row.before.LeftOut {
			newlyLeftOut = append(newlyLeftOut, int32(id))
		}
		cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.LeaveOut, Node: id})
	}
	if len(newlyLeftOut) == 0 {
		return result, nil
	}
	var header []byte
	if reason != "" {
		header, err = proto.Marshal(&heddlev1.JobOptions{Headers: map[string]string{leftout.ReasonHeader: reason}})
	}
	cmd.tx.queue(db.NoteLeftOutSQL, cmd.graph.id, newlyLeftOut, access.Note(cmd.ctx), access.From(cmd.ctx).Name, header)
	return result, err
}

// leaveOutKeys returns the keys by which a new node can be left out.
func leaveOutKeys(n *model.NewNode) []string {
	if n.Job == nil || n.Job.Flow || n.Job.Queue == model.WaitQueue || !bytes.Contains(n.Job.Opts, []byte(leftout.KeysHeader)) {
		return nil
	}
	return leftout.Keys(decodeJobOptions(n.Job.Opts).GetHeaders())
}

// leavesOut reports whether a new node has one of the keys that additionReads has found.
func (g *graph) leavesOut(n *model.NewNode) bool {
	return len(g.leftOut) > 0 && slices.ContainsFunc(leaveOutKeys(n), func(key string) bool { return g.leftOut[key] })
}

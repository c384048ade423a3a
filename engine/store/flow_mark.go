package store

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// noteCutOff sets FlagCutOff if a step of the flow may have run without being stored, and clears it once the flow
// has got further. A flow that was cut off has begun, so that a cancel lets it undo its work.
func (t *roundPlanner) noteCutOff(n *dag.Node) {
	row, in := t.g.rows[t.id], t.item.Round
	startedAfterStop := t.item.Flags&tables.FlagStopping != 0 // so the function could not run a step
	switch {
	case t.item.CutOff && !startedAfterStop:
		row.flags |= tables.FlagCutOff
		n.Begun = true
	case in != nil && !t.stored.MustStop && !in.Stopping && flow.GetsPastLostWork(in.CallMessages(), in.Awaited != nil):
		row.flags &^= tables.FlagCutOff
	}
	t.g.rows[t.id] = row
}

// notesOf returns the encoded notes of a call. The call that begins the undoing records FlagCutOff, which the
// undo functions then set and clear like any other work.
func (t *roundPlanner) notesOf(c *model.Call) ([]byte, error) {
	if c.GetType() != heddlev1.CallType_CALL_TYPE_UNDO || t.g.rows[t.id].flags&tables.FlagCutOff == 0 {
		return c.EncodedNotes, nil
	}
	return proto.Marshal(&heddlev1.CallNotes{Undoing: c.GetNotes().GetUndoing(), AfterLostAttempt: true})
}

// remains returns what the report says of a flow that ends without success.
func (t *roundPlanner) remains(n *dag.Node) flow.Remains {
	r := flow.Remains{CutOff: t.item.CutOff, Error: t.item.Error}
	// A force that comes after the undo functions have finished skips nothing.
	if in := t.item.Round; in != nil && !t.stored.MustStop && (!n.Cancelled || in.Undoing != nil) {
		r.ByFunction, r.Undoing = true, in.Undoing
	}
	return r
}

// flowMarks are the flows whose marks a transaction changes.
type flowMarks struct {
	// ended are those that end without success, and remains has what is known of each.
	ended   jobList
	remains []flow.Remains
	revived jobList
}

func (m *flowMarks) addEnded(id uid.Workflow, node dag.ID, remains flow.Remains) {
	m.ended.add(id, node)
	m.remains = append(m.remains, remains)
}

// queue lets the transaction mark the ends last, when the calls and the children are as it leaves them.
func (m *flowMarks) queue(tx *pipelinedTx) {
	m.revived.queue(tx, db.ClearMarksSQL)
	if len(m.remains) == 0 {
		return
	}
	tx.beforeCommit = append(tx.beforeCommit, func(ctx context.Context) error {
		if err := m.read(ctx, tx); err != nil {
			return fmt.Errorf("read what flows leave behind: %w", err)
		}
		m.write(tx)
		return nil
	})
}

// read completes the remains from the tables.
func (m *flowMarks) read(ctx context.Context, tx *pipelinedTx) error {
	ords := make([]int32, len(m.remains))
	for i := range ords {
		ords[i] = int32(i)
	}
	tx.queue(db.EndedFlowsSQL, ords, m.ended.ids, m.ended.nodes).Query(func(rows pgx.Rows) error {
		heads, err := pgx.CollectRows(rows, pgx.RowToStructByPos[db.EndedFlowsRow])
		for _, head := range heads {
			r := &m.remains[head.Ord]
			r.Undos, r.UndosSeen, r.Unreached, r.BeganWithUndo = head.Undos, head.UndosSeen, head.Unreached, head.BeganWithUndo
		}
		return err
	})
	queueQuery(tx, db.CallsOfEndedFlowsQuery, ords, m.ended.ids, m.ended.nodes).forEach(func(row db.CallsOfEndedFlowsView) {
		c, _ := tables.DecodeCall(row.BodyNoCopy(), row.NotesNoCopy()) // a damaged call must not keep force from ending its flow
		c.Result, c.MayHaveRun = nil, row.CutOff()
		r := &m.remains[row.Ord()]
		r.Calls = append(r.Calls, c)
	})
	return tx.send(ctx)
}

func (m *flowMarks) write(tx *pipelinedTx) {
	var q db.SetMarksParams
	for i := range m.remains {
		v := m.remains[i].Verdict()
		if v.Mark == heddlev1.Mark_MARK_UNSPECIFIED {
			continue
		}
		note := flow.MarkText(v.Mark)
		if v.Reason != "" {
			note += ": " + v.Reason
		}
		q.Ids, q.Nodes, q.Marks = append(q.Ids, m.ended.ids[i]), append(q.Nodes, m.ended.nodes[i]), append(q.Marks, int16(v.Mark))
		q.Reasons, q.Problems, q.Notes = append(q.Reasons, v.Reason), append(q.Problems, v.Problem), append(q.Notes, note)
	}
	if len(q.Ids) > 0 {
		tx.queue(db.SetMarksSQL, q.Ids, q.Nodes, q.Marks, q.Reasons, q.Problems, q.Notes)
	}
}

package flows

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A preview must see exactly what a round would, so these functions send the statements of a round, for many
// flows in one round trip. Their transaction has one snapshot, in which all the flows are open.

// maxPipelined bounds the flows of one round trip. Pipelines begin with one flow and double, so that the database
// sends little in vain when flows are large.
const maxPipelined = 128

// ReadMany returns the whole states of the first of these flows, as many as begin within maxBytes.
func ReadMany(ctx context.Context, tx pgx.Tx, jobs []uid.Job, maxBytes int) ([]*heddlev1.FlowState, error) {
	var states []*heddlev1.FlowState
	for count := 1; len(jobs) > 0 && maxBytes > 0; count = min(2*count, maxPipelined) {
		part, err := readPipelined(ctx, tx, jobs[:min(count, len(jobs))], maxBytes)
		if err != nil {
			return nil, err
		}
		part, err = readMembers(ctx, tx, jobs, part, maxBytes)
		if err != nil {
			return nil, err
		}
		for _, state := range part {
			maxBytes -= proto.Size(state)
		}
		states, jobs = append(states, part...), jobs[len(part):]
	}
	return states, nil
}

// readPipelined is ReadMany without the jobs of maps.
func readPipelined(ctx context.Context, tx pgx.Tx, jobs []uid.Job, maxBytes int) ([]*heddlev1.FlowState, error) {
	b := &pgx.Batch{}
	reads := make([]func() (*heddlev1.FlowState, error), len(jobs))
	for i, job := range jobs {
		reads[i] = queueRead(b, job, model.CallSelection{})
	}
	var states []*heddlev1.FlowState
	err := sendWhile(ctx, tx, b, len(b.QueuedQueries)/len(jobs), func() (bool, error) {
		state, err := reads[len(states)]()
		states = append(states, state)
		maxBytes -= proto.Size(state)
		return maxBytes > 0 && !state.GetMore(), err
	})
	if err != nil {
		return nil, fmt.Errorf("read the calls of flows: %w", err)
	}
	last := len(states) - 1
	return states, readRest(ctx, tx, jobs[last], states[last])
}

// sendWhile sends a batch, and calls next after each group of so many statements. Once that returns false, the
// remaining rows are dropped unread.
func sendWhile(ctx context.Context, tx pgx.Tx, b *pgx.Batch, group int, next func() (bool, error)) error {
	wanted := true
	for i, query := range b.QueuedQueries {
		take := query.Fn
		query.Fn = func(results pgx.BatchResults) error {
			if !wanted {
				_, err := results.Exec()
				return err
			}
			err := take(results)
			if err == nil && (i+1)%group == 0 {
				wanted, err = next()
			}
			return err
		}
	}
	return tx.SendBatch(ctx, b).Close()
}

// readRest adds the later calls to the state of a long flow.
func readRest(ctx context.Context, tx pgx.Tx, job uid.Job, state *heddlev1.FlowState) error {
	for state.GetMore() {
		b := &pgx.Batch{}
		read := queueRead(b, job, model.CallSelection{From: int32(len(state.GetCalls()))})
		if err := tx.SendBatch(ctx, b).Close(); err != nil {
			return fmt.Errorf("read the calls of flow %s: %w", job, err)
		}
		rest, err := read()
		if err != nil {
			return err
		}
		state.Calls, state.More = append(state.Calls, rest.GetCalls()...), rest.GetMore()
	}
	return nil
}

// readMembers adds their jobs to the maps of flows. It returns the states that then begin within maxBytes.
func readMembers(ctx context.Context, tx pgx.Tx, jobs []uid.Job, states []*heddlev1.FlowState, maxBytes int) ([]*heddlev1.FlowState, error) {
	b := &pgx.Batch{}
	var owners []int // of each statement, the index of its flow
	for i, state := range states {
		maxBytes -= proto.Size(state)
		for _, c := range state.GetCalls() {
			if !flow.NeedsMembers(c) {
				continue
			}
			owners = append(owners, i)
			b.Queue(db.MapMembersSQL, jobs[i].Workflow, c.GetNode(), flow.Bytes).Query(func(rows pgx.Rows) error {
				members, err := pgx.CollectRows(rows, pgx.RowToStructByPos[db.MapMembersRow])
				maxBytes -= addMembers(c, members)
				return err
			})
		}
	}
	if len(owners) == 0 {
		return states, nil
	}
	err := sendWhile(ctx, tx, b, 1, func() (bool, error) {
		owner := owners[0]
		owners = owners[1:]
		if maxBytes > 0 || len(owners) > 0 && owners[0] == owner {
			return true, nil
		}
		states = states[:owner+1]
		return false, nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the Map calls of flows: %w", err)
	}
	return states, nil
}

// Paths is Reader.Path for many flows. It takes one round trip for each level of nesting.
func Paths(ctx context.Context, tx pgx.Tx, jobs []uid.Job) ([]*string, error) {
	names := map[uid.Job][]db.NodeNameRow{}
	for level := jobs; len(level) > 0; {
		b := &pgx.Batch{}
		var holders []uid.Job
		for _, node := range level {
			if _, asked := names[node]; asked || node.Node == 0 {
				continue
			}
			names[node] = nil
			b.Queue(db.NodeNameSQL, node.Workflow, node.Node).Query(func(rows pgx.Rows) (err error) {
				names[node], err = pgx.CollectRows(rows, pgx.RowToStructByPos[db.NodeNameRow])
				for _, row := range names[node] {
					holders = append(holders, uid.Job{Workflow: node.Workflow, Node: row.Holder})
				}
				return err
			})
		}
		if b.Len() == 0 {
			break
		}
		if err := tx.SendBatch(ctx, b).Close(); err != nil {
			return nil, fmt.Errorf("read the paths of flows: %w", err)
		}
		level = holders
	}
	paths := make([]*string, len(jobs))
	for i, job := range jobs {
		path, err := pathOf(job, func(node int32) ([]db.NodeNameRow, error) {
			return names[uid.Job{Workflow: job.Workflow, Node: node}], nil
		})
		if err != nil {
			return nil, err
		}
		paths[i] = path
	}
	return paths, nil
}

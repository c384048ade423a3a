package schema

import (
	"bytes"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protowire"
)

// From typedValuesVersion on, stored work may have the mark of typed values. The previous release refuses that unknown
// field in work that has yet to start.
const typedValuesVersion = 67

// mayHaveMark is an SQL condition for a body with the mark, in protobuf or in JSON.
const mayHaveMark = `(position('\x5801'::bytea IN body) > 0 OR position('"typed'::bytea IN body) > 0)`

// storedWork lists the columns with a Submission that an engine checks again when it starts the work.
var storedWork = []struct{ table, key, column string }{
	{"schedules", "name", "work"},
	{"removed_schedules", "name", "work"},
	{"unique_keys", "key", "next_body"},
}

// fieldTree selects fields of a protobuf message by their numbers. A nil subtree selects the field itself.
type fieldTree map[protowire.Number]fieldTree

var (
	markOfJob        = fieldTree{8: {11: nil}}                                                       // options.typed_args
	markOfSubmission = fieldTree{3: markOfJob, 13: markOfJob, 4: {1: {4: markOfJob, 13: markOfJob}}} // job, flow, and those in graph.nodes
	workflowTenant   = fieldTree{15: nil}
)

// without returns an encoded message without the selected fields. It keeps whatever it cannot parse.
func (tree fieldTree) without(message []byte) (rest []byte) {
	for len(message) > 0 {
		number, wireType, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		switch subtree, isSelected := tree[number]; {
		case !isSelected:
			rest = append(rest, message[:size]...)
		case subtree != nil:
			value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			rest = protowire.AppendBytes(protowire.AppendTag(rest, number, wireType), subtree.without(value))
		}
		message = message[size:]
	}
	return append(rest, message...)
}

// unmarkStoredWork removes the mark from the columns of storedWork. It fails if some work has a workflow tenant, which the
// previous release would refuse too, and which must not be lost silently.
func unmarkStoredWork(ctx context.Context, tx pgx.Tx) error {
	for _, at := range storedWork {
		rows, _ := tx.Query(ctx, fmt.Sprintf(`SELECT %s, %s FROM %s WHERE %[2]s IS NOT NULL`, at.key, at.column, at.table))
		var updates pgx.Batch
		var key string
		var work []byte
		_, err := pgx.ForEachRow(rows, []any{&key, &work}, func() error {
			if !bytes.Equal(workflowTenant.without(work), work) {
				return fmt.Errorf("the workflow of %q has a tenant, which the previous release would refuse; "+
					"set that tenant on its jobs instead, or let the queued run start", key)
			}
			if unmarked := markOfSubmission.without(work); !bytes.Equal(unmarked, work) {
				updates.Queue(fmt.Sprintf(`UPDATE %s SET %s = $2 WHERE %s = $1`, at.table, at.column, at.key), key, unmarked)
			}
			return nil
		})
		if err == nil {
			err = tx.SendBatch(ctx, &updates).Close()
		}
		if err != nil {
			return fmt.Errorf("rewrite the work in %s: %w", at.table, err)
		}
	}
	return nil
}

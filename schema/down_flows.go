package schema

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protowire"
)

// addsFlows is the migration before which no engine can run a flow.
const addsFlows = 25

// flowPaths are the numbers of the fields that lead from a heddle.v1.Submission to a flow: its own, or one in its graph.
var flowPaths = [][]protowire.Number{{13}, {4, 1, 13}}

// storedWork lists where submissions wait for their start, with a name for each.
var storedWork = []struct{ query, what string }{
	{`SELECT name, work FROM schedules ORDER BY name`, "schedules whose flows would no longer start"},
	{`SELECT key, next_body FROM unique_keys WHERE next_body IS NOT NULL ORDER BY key`, "flows that wait for a unique key and would no longer start"},
	{`SELECT workflow_id::text, body FROM submissions WHERE parts = 1 ORDER BY workflow_id`, "flows that no engine has imported and that would no longer start"},
}

// flowLosses names the stored work that starts flows, if steps take flows back. Its rows stay, but an earlier release refuses it.
func flowLosses(ctx context.Context, tx pgx.Tx, steps []Migration) ([]Loss, error) {
	const namesShown = 5
	if !slices.ContainsFunc(steps, func(m Migration) bool { return m.Version == addsFlows }) {
		return nil, nil
	}
	var all []Loss
	for _, stored := range storedWork {
		var names []string
		var name string
		var submission []byte
		rows, _ := tx.Query(ctx, stored.query) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&name, &submission}, func() error {
			if slices.ContainsFunc(flowPaths, func(path []protowire.Number) bool { return hasField(submission, path) }) {
				names = append(names, name)
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("count the %s: %w", stored.what, err)
		}
		if len(names) > 0 {
			some := strings.Join(names[:min(len(names), namesShown)], ", ")
			all = append(all, Loss{What: fmt.Sprintf("%s (such as %s)", stored.what, some), Count: int64(len(names))})
		}
	}
	return all, nil
}

// hasField reports whether an encoded message has a message at the end of a path of fields.
func hasField(message []byte, path []protowire.Number) bool {
	if len(path) == 0 {
		return true
	}
	for len(message) > 0 {
		number, fieldType, size := protowire.ConsumeField(message)
		if size < 0 {
			return false
		}
		if number == path[0] && fieldType == protowire.BytesType {
			inner, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			if hasField(inner, path[1:]) {
				return true
			}
		}
		message = message[size:]
	}
	return false
}

package readyworker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/payload/noresult"
	heddle "github.com/heddle-io/heddle/sdk"
)

// rowResults returns the values of the placeholders that read what the same row has got in an earlier entry.
func (f *filler) rowResults(ctx context.Context, call placeholder.Call, args *placeholder.Args) (values map[string]any, err error) {
	if len(call.Results) == 0 {
		return nil, nil
	}
	values = map[string]any{}
	earlier := earlierNodes{run: f.client.Run(heddle.JobInfo(ctx).WorkflowID), results: map[string]json.RawMessage{}}
	args.Each(func(_ []string, r *placeholder.Ref) {
		if err != nil || !call.ReadsRow(r) || call.Results[r.Source] == "" { // a row without an earlier job has no value
			return
		}
		values[r.String()], err = earlier.fieldOfRow(ctx, r, call.Results[r.Source])
		if err != nil {
			err = fmt.Errorf("%s: %w", r, err)
		}
	})
	return values, err
}

// fieldOfRow returns a field of the result of the job at a path.
func (e earlierNodes) fieldOfRow(ctx context.Context, r *placeholder.Ref, path string) (any, error) {
	result, isRead := e.results[path]
	if !isRead {
		var err error
		result, err = anyKind.ResultOf(ctx, e.run, path)
		switch {
		case errors.Is(err, noresult.ErrNotEnded): // both jobs were retried, and a later attempt finds it
			return nil, err
		case errors.Is(err, heddle.ErrNoResult) && r.HasOr && !errors.Is(err, noresult.ErrLost):
			return nil, nil
		case err != nil:
			return nil, unreadable(err)
		}
		e.results[path] = result
	}
	value, err := intactField(heddle.JobInfo(ctx).Kind, result, r)
	if err != nil {
		return nil, heddle.NoRetry(err)
	}
	return value, nil
}

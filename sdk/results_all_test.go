package heddle

import (
	"context"
	"errors"
	"strings"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The peer ignores the kind of a request, as an older engine does.
func TestAllResultsRefusesAnOlderEngine(t *testing.T) {
	var errs []error
	bubble(t, WorkerConfig{}, func(r *rig) {
		r.p.results["batch"] = &heddlev1.ResultsResponse{Batch: true, Results: []*heddlev1.Result{{Node: 2, Outcome: heddlev1.Outcome_OUTCOME_SUCCEEDED}}}
		noop.Do(r.w, func(ctx context.Context, _ None) error {
			for _, err := range greet.AllResults(ctx, "batch") {
				errs = append(errs, err)
			}
			return nil
		})
	}, func(r *rig) {
		r.p.add(1, "test.noop")
		r.reported(1)
	})
	if len(errs) != 1 || !errors.Is(errs[0], ErrRefused) || !strings.Contains(errs[0].Error(), "upgrade") {
		t.Errorf("got %v, want only an ErrRefused that names the upgrade", errs)
	}
}

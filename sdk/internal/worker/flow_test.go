package worker

import (
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The cache keeps the first calls that can no longer change, and only if that spares a read.
func TestCallCacheKeepsFinalCalls(t *testing.T) {
	const succeeded, failed = heddlev1.Outcome_OUTCOME_SUCCEEDED, heddlev1.Outcome_OUTCOME_FAILED
	for name, c := range map[string]struct {
		at   int
		call *heddlev1.Call
		want int
	}{
		"the first is open":         {0, &heddlev1.Call{}, 0},
		"the second is open":        {1, &heddlev1.Call{}, 0},
		"a later one is open":       {5, &heddlev1.Call{}, 5},
		"a retry may take it back":  {5, &heddlev1.Call{Outcome: failed}, 5},
		"a failure is used":         {5, &heddlev1.Call{Outcome: failed, Used: true}, minCallsToCache},
		"a batch is filled anew":    {5, &heddlev1.Call{Outcome: failed, Used: true, Filling: true}, 5},
		"a message may get a reply": {5, &heddlev1.Call{Outcome: succeeded, Message: 1}, 5},
	} {
		state := &heddlev1.FlowState{}
		for range minCallsToCache {
			state.Calls = append(state.Calls, &heddlev1.Call{Outcome: succeeded})
		}
		state.Calls[c.at] = c.call
		var cache callCache
		cache.put(flowKey{}, cachedCalls{}, state)
		if entries, got := len(cache.flows), len(cache.remove(flowKey{}).calls); got != c.want || entries != min(c.want, 1) || cache.bytes != 0 {
			t.Errorf("%s: %d calls in %d entries, and %d bytes are left; want %d calls", name, got, entries, cache.bytes, c.want)
		}
	}
}

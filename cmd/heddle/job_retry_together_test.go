package main

import "testing"

func TestARetryOfVeryManyIDsIsSplit(t *testing.T) {
	t.Parallel()
	const run, jobs = "01a2819e-d8ec-7000-8000-000000000001", 100_005
	pl := &changePlan{}
	for i := range int32(jobs) {
		pl.named = append(pl.named, snapshot{node: node{run, i + 1}})
	}
	r := &retryChange{change: change{p: &program{}}}
	r.mergeRequests(pl)
	if len(pl.named) != 2 || len(pl.warnings) != 1 {
		t.Fatalf("got %d requests and the warnings %q, want 2 requests and a warning", len(pl.named), pl.warnings)
	}
	sent, reported := map[int32]int{}, map[int32]int{}
	for _, s := range pl.named {
		others := r.nodesSentWith(s)
		if len(others) > 100_000 {
			t.Errorf("the engine would reject a request with %d other nodes", len(others))
		}
		for _, number := range append(others, s.node.number) {
			sent[number]++
		}
		for _, outcome := range r.splitOutcome(pl, changeOutcome{target: s}) {
			reported[outcome.target.node.number]++
		}
	}
	for number := int32(1); number <= jobs; number++ {
		if sent[number] != 1 || reported[number] != 1 {
			t.Fatalf("job %d is sent %d times and reported %d times", number, sent[number], reported[number])
		}
	}
}

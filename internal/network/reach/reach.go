// Package reach has the rule by which a leader that the other nodes cannot call is replaced. Raft and discovery mode
// each collect a Survey in their own way, and decide with its methods.
//
// The package starts no goroutine that outlives a call.
package reach

import (
	"context"
	"sync"
	"time"
)

// Rounds is how many consecutive probes of the same leader must fail before it is replaced.
const Rounds = 3

// Results says for each node that was called whether it responded. A node without an entry is unknown.
type Results map[string]bool

// Missed reports whether the call to a node is known to have failed.
func (r Results) Missed(node string) bool {
	responded, known := r[node]
	return known && !responded
}

// Probe calls the nodes concurrently. It omits a failure that it notices long after the timeout: this process was
// then paused or overloaded, so the failure says nothing about the other node.
func Probe(ctx context.Context, nodes []string, timeout time.Duration, call func(ctx context.Context, node string) error) Results {
	lateAt := time.Now().Add(timeout + timeout/4)
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := Results{}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, node := range nodes {
		calls.Go(func() {
			err := call(callCtx, node)
			if err != nil && (ctx.Err() != nil || time.Now().After(lateAt)) {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			results[node] = err == nil
		})
	}
	calls.Wait()
	return results
}

// Survey has the results of each node's calls to the others. Every node that counts towards a majority has an entry,
// which is nil if nothing is known about its calls. A node can always call itself.
type Survey map[string]Results

// Reachable reports whether it is certain that a majority can call the node.
func (s Survey) Reachable(node string) bool {
	return s.isMajority(func(caller string) bool { return caller == node || s[caller][node] })
}

// Unreachable reports whether it is certain that no majority can call the node. While results are unknown, a node
// may be neither reachable nor unreachable.
func (s Survey) Unreachable(node string) bool {
	return !s.isMajority(func(caller string) bool { return caller == node || !s[caller].Missed(node) })
}

// ShouldReplace reports whether the leadership should move to the candidate. No node is both reachable and
// unreachable, so the rule never replaces a leader that it has chosen, unless the network changes.
func (s Survey) ShouldReplace(leader, candidate string) bool {
	return s.Unreachable(leader) && s.Reachable(candidate)
}

// CallsMajority reports whether it is certain that the node can call a majority, as a Raft leader must.
func (s Survey) CallsMajority(node string) bool {
	return s.isMajority(func(other string) bool { return other == node || s[node][other] })
}

func (s Survey) isMajority(counts func(node string) bool) bool {
	count := 0
	for node := range s {
		if counts(node) {
			count++
		}
	}
	return count > len(s)/2
}

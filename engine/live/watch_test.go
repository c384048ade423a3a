package live

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/uid"
)

func has(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestWatchHub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		queries, over := 0, map[uid.Workflow]dag.Outcome{}
		h := NewWatchers(slog.New(slog.DiscardHandler), func() bool { return true }, func(_ context.Context, ids []uid.Workflow) (map[uid.Workflow]dag.Outcome, error) {
			mu.Lock()
			defer mu.Unlock()
			queries++
			return maps.Clone(over), nil
		})
		go h.Run(ctx)
		defer synctest.Wait()
		defer cancel()

		time.Sleep(time.Hour)
		if queries != 0 {
			t.Fatalf("%d queries while nobody watches", queries)
		}
		a, b := uid.Workflow{1}, uid.Workflow{2}
		first, second, other := h.Subscribe(a), h.Subscribe(a), h.Subscribe(b)
		h.Notify([]uid.Workflow{a}, nil)
		if !has(first.Touched) || !has(second.Touched) || has(other.Touched) || has(first.Ended) {
			t.Error("a touch reaches the watchers of its workflow, and them only")
		}
		h.Notify(nil, []uid.Workflow{a, a})
		if !has(first.Ended) || !has(first.Touched) || !has(second.Ended) || has(other.Ended) {
			t.Error("an end reaches the watchers of its workflow, and them only")
		}
		first.Stop()
		second.Stop()

		// An end nobody told of is found by one query.
		mu.Lock()
		over[b] = dag.Failed
		mu.Unlock()
		<-other.Ended
		if queries != 1 {
			t.Errorf("%d queries, want 1", queries)
		}
		other.Stop()
		time.Sleep(time.Hour)
		if queries > 2 {
			t.Errorf("%d queries after the last watcher has gone", queries)
		}
		if len(h.subs) != 0 {
			t.Errorf("%d workflows are kept", len(h.subs))
		}
	})
}

// Where another node leads, or none, nothing tells of commits: watchers look by
// themselves, some times a second.
func TestWatchHubOfAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		id := uid.Workflow{1}
		var over atomic.Bool
		h := NewWatchers(slog.New(slog.DiscardHandler), func() bool { return false }, func(_ context.Context, ids []uid.Workflow) (map[uid.Workflow]dag.Outcome, error) {
			if over.Load() {
				return map[uid.Workflow]dag.Outcome{id: dag.Succeeded}, nil
			}
			return nil, nil
		})
		go h.Run(ctx)
		defer synctest.Wait()
		defer cancel()
		sub := h.Subscribe(id)
		defer sub.Stop()
		for range 3 {
			began := time.Now()
			<-sub.Touched
			if d := time.Since(began); d > followerPollInterval {
				t.Errorf("touched after %v", d)
			}
		}
		over.Store(true)
		began := time.Now()
		<-sub.Ended
		if d := time.Since(began); d > followerPollInterval {
			t.Errorf("ended after %v", d)
		}
	})
}

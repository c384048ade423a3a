package live

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

type countingStore struct {
	*fakePage
	searches atomic.Int32
}

func (s *countingStore) Problems(context.Context, model.ProblemSearch) (*model.Problems, error) {
	s.searches.Add(1)
	return &model.Problems{}, nil
}

// The sleeps only advance synctest's simulated clock.
func TestAnIdleOverviewIsReadRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, _ := newFakePage(t)
		store := &countingStore{fakePage: node}
		pages := NewPages(t.Context(), store, node)
		for range 3 { // streams share their reads, whenever they began
			go func() { _ = pages.Watch(t.Context(), &heddlev1.View{Overview: true}, new(sights).send) }()
			time.Sleep(3300 * time.Millisecond)
		}
		searchesIn := func(d time.Duration) int32 {
			store.searches.Store(0)
			time.Sleep(d)
			synctest.Wait()
			return store.searches.Load()
		}
		time.Sleep(idleAfter)
		totalsBefore, _ := node.read()
		searches := searchesIn(time.Minute)
		if totals, _ := node.read(); searches != 3 || totals-totalsBefore != 30 {
			t.Errorf("in an idle minute, the problems were read %d times, and the totals %d times", searches, totals-totalsBefore)
		}
		pages.NoteCommand()
		if searchesIn(refreshInterval) != 1 {
			t.Error("the problems were not read after a command")
		}
		time.Sleep(time.Minute)
		node.mu.Lock()
		node.succeeded++
		node.mu.Unlock()
		if searchesIn(idleTotalsInterval) != 1 {
			t.Error("the problems were not read after a job had finished")
		}
	})
}

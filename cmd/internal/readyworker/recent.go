package readyworker

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// recent keeps the values that were used last. It is safe for concurrent use.
type recent[K comparable, V any] struct {
	size int

	mu     sync.Mutex
	values map[K]V
	used   map[K]time.Time
}

func newRecent[K comparable, V any](size int) *recent[K, V] {
	return &recent[K, V]{size: size, values: map[K]V{}, used: map[K]time.Time{}}
}

// get returns the value for a key. A new one takes the place of the one that was not used for longest.
func (r *recent[K, V]) get(key K, create func() V) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isKept := r.values[key]; !isKept {
		if len(r.values) == r.size {
			oldest := slices.MinFunc(slices.Collect(maps.Keys(r.used)), func(a, b K) int { return r.used[a].Compare(r.used[b]) })
			delete(r.values, oldest)
			delete(r.used, oldest)
		}
		r.values[key] = create()
	}
	r.used[key] = time.Now()
	return r.values[key]
}

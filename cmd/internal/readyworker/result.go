package readyworker

import (
	"encoding/json"
	"maps"
	"slices"
	"sort"
	"strings"
)

// bodyLimit bounds each text that a result keeps, in bytes.
const bodyLimit = 256 << 10

// result is what a job returns. fit cuts it so that its JSON has at most limit
// bytes: an engine refuses a longer one, and the work would be done again.
type result[R any] interface{ fit(limit int) R }

// partLimit is the share of each of the two long parts of a result; the rest is
// for the short fields.
func partLimit(limit int) int { return (limit - 1<<10) / 2 }

// begin returns the longest beginning of n items whose JSON has at most limit
// bytes, and whether that leaves some out. In JSON a byte may become six.
func begin[T any](n, limit int, first func(int) T) (T, bool) {
	fits := func(n int) bool {
		raw, err := json.Marshal(first(n))
		return err == nil && len(raw) <= limit
	}
	if fits(n) {
		return first(n), false
	}
	return first(sort.Search(n, func(i int) bool { return !fits(i + 1) })), true
}

func beginOfText(s string, limit int) (string, bool) {
	return begin(len(s), limit, func(n int) string { return strings.ToValidUTF8(s[:n], "") })
}

func beginOfList(l []string, limit int) ([]string, bool) {
	return begin(len(l), limit, func(n int) []string { return l[:n] })
}

func beginOfMap(m map[string]string, limit int) (map[string]string, bool) {
	keys := slices.Sorted(maps.Keys(m))
	return begin(len(keys), limit, func(n int) map[string]string {
		some := make(map[string]string, n)
		for _, k := range keys[:n] {
			some[k] = m[k]
		}
		return some
	})
}

package dagtest

import (
	"maps"
	"slices"
	"testing"
)

// Every name in an accepted graph belongs to its own node.
func FuzzParse(f *testing.F) {
	f.Add("a b%1&@2(c d$<c) e!<1/a:f,b:x g%%10~^() h? i*")
	f.Fuzz(func(t *testing.T, text string) {
		_, ids, err := Parse(text)
		if err != nil {
			return
		}
		if nodes := slices.Compact(slices.Sorted(maps.Values(ids))); len(nodes) != len(ids) {
			t.Errorf("%q has the nodes %v", text, ids)
		}
	})
}

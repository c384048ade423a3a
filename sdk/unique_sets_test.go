package heddle

import "testing"

// JSON writes the members of a set as empty fields, which UniqueByValues ignores.
func TestDifferentSetsGetDifferentKeys(t *testing.T) {
	type set = map[string]struct{}
	type order struct {
		Items set
		Notes []any
		Gift  struct{}
	}
	kind := NewKind[order, None]("order", JobOptions{UniqueByValues: true})
	orderOf := map[string]order{}
	for _, o := range []order{{}, {Items: set{"apple": {}}}, {Items: set{"pear": {}}}, {Notes: []any{&set{"a": {}}}}, {Notes: []any{&set{"b": {}}}}} {
		key := kind.Job(o).UniqueKey()
		if other, isTaken := orderOf[key]; isTaken {
			t.Errorf("%v has the key of %v", o, other)
		}
		orderOf[key] = o
	}
	if kind.Job(order{Items: set{}}).UniqueKey() != kind.Job(order{}).UniqueKey() {
		t.Error("an empty set has changed the key")
	}
}

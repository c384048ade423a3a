package raftsched

import (
	"reflect"
	"testing"
)

func FuzzBondRoundTrip(f *testing.F) {
	f.Add(bond{founders: []string{"a", "node2"}}.encode())
	f.Fuzz(func(t *testing.T, stored []byte) {
		b, err := decodeBond(stored)
		if err != nil {
			return
		}
		if again, err := decodeBond(b.encode()); err != nil || !reflect.DeepEqual(again, b) {
			t.Errorf("%v is read back as %v, %v", b, again, err)
		}
	})
}

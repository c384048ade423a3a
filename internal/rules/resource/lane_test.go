package resource

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestPackAndUnpack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.StringMatching(`[a-c/*]{1,4}`)
		l := Lane{
			Key:    rapid.StringMatching(`[ab\x01\x02\n]{0,5}`).Draw(t, "key"),
			Tenant: rapid.OneOf(rapid.Just(""), name).Draw(t, "tenant"),
			Uses:   rapid.SliceOfN(name, 0, 4).Draw(t, "uses"),
		}
		got, want := Unpack(l.Pack()), slices.Compact(slices.Sorted(slices.Values(l.Uses)))
		if got.Key != l.Key || got.Tenant != l.Tenant || !slices.Equal(got.Uses, want) {
			t.Fatalf("%+v came back as %+v", l, got)
		}
	})
}

func TestKeysOfOldRows(t *testing.T) {
	for _, key := range []string{"", "acme", "a\x01b\x02c\x02d", "\x01a", "\x01a\x02b"} {
		if got := Unpack(key); got.Key != key || got.Tenant != "" || got.Uses != nil {
			t.Errorf("%q became %+v", key, got)
		}
	}
	plain := Lane{Key: "acme"}
	if plain.Pack() != "acme" {
		t.Error("a job that uses nothing is not stored as before")
	}
}

package textcut

import "testing"

func TestPrefix(t *testing.T) {
	for _, c := range []struct {
		text     string
		maxBytes int
		want     string
	}{
		{"short", 10, "short"},
		{"longer", 4, "long"},
		{"aä", 2, "a"},
		{"a\xffb", 10, "ab"},
	} {
		if got := Prefix(c.text, c.maxBytes); got != c.want {
			t.Errorf("Prefix(%q, %d) = %q, want %q", c.text, c.maxBytes, got, c.want)
		}
	}
}

func TestForPostgres(t *testing.T) {
	if got, want := ForPostgres("ä\x00b\xffc"), "ä\uFFFDb\uFFFDc"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package tutorial

import (
	"slices"
	"testing"
)

func TestShows(t *testing.T) {
	for _, c := range []struct {
		shown, printed string
		want           bool
	}{
		{"", "", true},
		{"", "a warning\n", false},
		{"7 succeeded\n", "17 succeeded\n", false},
		{"7 succeeded\n", "7 succeeded\nand more\n", false},
		{"…\n7 succeeded\n", "one\ntwo\n7   succeeded\n", true},
		{"first\n…\nsecond\n", "second\nfirst\n", false},
		{"01a2b92b-5db8 ended Sun 27 Dec 20:22:36 after 0.3 s\n", "01a2c000-0000 ended Fri 1 Jan 00:00:01 after 1 m 2 s\n", true},
	} {
		if got := shows(c.shown, c.printed); got != c.want {
			t.Errorf("shows(%q, %q) = %v", c.shown, c.printed, got)
		}
	}
}

func TestCommandsOf(t *testing.T) {
	got := commandsOf("$ heddle dev  # terminal 1\nready\n$ go build\n$ heddle watch  # exit code 3\nfailed\n")
	want := []command{{"heddle dev", "1", 0, "ready\n"}, {"go build", "", 0, ""}, {"heddle watch", "", 3, "failed\n"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestPatched(t *testing.T) {
	if got, err := patched("a\n\nb\nc\n", " a\n\n-b\n+B\n@@\n c\n+d\n"); got != "a\n\nB\nc\nd\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	for _, text := range []string{"b\n", "a\na\n"} {
		if _, err := patched(text, "-a\n"); err == nil {
			t.Errorf("%q was changed, although the line is not in it exactly once", text)
		}
	}
}

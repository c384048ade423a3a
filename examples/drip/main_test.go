package main

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// run itself compares each reader's mails with what that reader did.
func TestDrip(t *testing.T) {
	rounds.Usual(t)
	var out strings.Builder
	if err := run(t.Context(), rounds.Of([]string{"-readers", "50", "-day", "300ms"}, nil), &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	if !strings.Contains(out.String(), "drip finished: emails=") {
		t.Errorf("no last line in:\n%s", &out)
	}
}

func TestBadArguments(t *testing.T) {
	for want, args := range map[string][]string{
		"-readers is 0":         {"-readers", "0"},
		"-day is 0s":            {"-day", "0"},
		`unexpected argument "`: {"x"},
	} {
		err := run(t.Context(), args, &strings.Builder{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", args, err, want)
		}
	}
}

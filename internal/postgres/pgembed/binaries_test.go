package pgembed

import (
	"errors"
	"strings"
	"testing"
)

func TestNotFoundSaysWhatToInstall(t *testing.T) {
	offline := errors.New("no such host")
	err := notFound("; PostgreSQL 13 in /usr/bin is too old, Heddle needs 15", offline)
	if !errors.Is(err, offline) {
		t.Errorf("%v lacks its cause", err)
	}
	for _, want := range append([]string{"PostgreSQL 15 or later", "PATH", "13 in /usr/bin is too old", "Install the package postgresql"}, folders...) {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nlacks %q", err, want)
		}
	}
}

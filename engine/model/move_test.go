package model

import (
	"strings"
	"testing"
)

func TestNoWorkerWarningNamesTemplatesOnlyIfNothingElseWaits(t *testing.T) {
	var changes QueueChanges
	changes.Add("default", "smtp")
	changes.Add("default", "template")
	for served, want := range map[string]string{"": `takes "smtp" jobs`, "smtp": `takes "template" jobs`} {
		if got := changes.NoWorkerWarning("bulk", func(kind string) bool { return kind == served }); !strings.Contains(got, want) {
			t.Errorf("with a worker for %q, the warning is %q, want %q in it", served, got, want)
		}
	}
}

package workfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Each of ten small files runs the next one six times, which would be millions in all.
func TestFilesThatRunTooManyAreRefused(t *testing.T) {
	dir := t.TempDir()
	for i := range 10 {
		text := "name: part\njobs:\n  last: {kind: k}\n"
		for entry := 0; entry < 6 && i < 9; entry++ {
			text += fmt.Sprintf("  e%d: {run: f%d.yaml}\n", entry, i+1)
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%d.yaml", i)), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, isRefused := range map[string]bool{"f0.yaml": true, "f7.yaml": false} {
		f, err := ReadForJob(RunArgs{File: filepath.Join(dir, name)}, nil, time.Now())
		if err == nil {
			err = f.LookAhead(t.Context(), time.Now(), func(string) {})
		}
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "f0.yaml would run more than 1000 files") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

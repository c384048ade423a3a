package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReplaceOverwritesOnlyWhatItsCallerHasRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	for _, step := range []struct{ oldText, newText, want string }{
		{"", "first", "first"},
		{"", "from a second creator", "first"},
		{"first", "second", "second"},
		{"first", "from a slow editor", "second"},
	} {
		err := Replace(path, []byte(step.oldText), []byte(step.newText))
		got, _ := os.ReadFile(path)
		if string(got) != step.want || (err == nil) != (step.newText == step.want) {
			t.Fatalf("%+v: the file has %q, and the error is %v", step, got, err)
		}
	}
}

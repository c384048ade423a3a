package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// The script completes in a bash that has nothing else.
func TestCompletionInBash(t *testing.T) {
	t.Parallel()
	rounds.Usual(t)
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, filepath.Join(dir, "heddle")); err != nil {
		t.Fatal(err)
	}
	bash := exec.Command("bash", "--norc", "-c", `
eval "$(heddle completion bash)"
compopt() { :; } # bash has it only while it completes
for line in "heddle sch" "heddle schedule p" "heddle schedule show " "heddle -o "; do
	COMP_LINE=$line COMP_POINT=${#line} COMP_TYPE=9 COMPREPLY=()
	__start_heddle
	echo "$line: ${COMPREPLY[*]}"
done`)
	bash.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HEDDLE_ENGINE=" + newSchedules().start(t)}
	out, err := bash.CombinedOutput()
	const want = "heddle sch: schedule\nheddle schedule p: pause\nheddle schedule show : close-books ping\nheddle -o : table json csv\n"
	if err != nil || string(out) != want {
		t.Errorf("%v\n%s\nwant\n%s", err, out, want)
	}
}

package examples

import (
	"encoding/json"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/test/harness"
)

func TestHA(t *testing.T) {
	ha := harness.Program(t, "examples/ha")
	t.Run("each fault once", func(t *testing.T) { harmed(t, ha) })
	t.Run("without disks and addresses", func(t *testing.T) { harmed(t, ha, "-discover") })
	t.Run("bad arguments", func(t *testing.T) {
		for want, args := range map[string][]string{
			`there is no "flood"`:     {"-faults", "kill,flood"},
			"-minutes -1":             {"-minutes", "-1"},
			"-n -2":                   {"-n", "-2"},
			"-campaigns 0":            {"-campaigns", "0"},
			`unexpected argument "x"`: {"x"},
		} {
			out, err := exec.CommandContext(t.Context(), ha, args...).CombinedOutput()
			if err == nil || !strings.Contains(string(out), want) {
				t.Errorf("%v: %s, %v; want %q", args, out, err, want)
			}
		}
	})
}

// harmed checks that nothing is lost, run twice or charged, and that the last line says so.
func harmed(t *testing.T, ha string, args ...string) {
	t.Helper()
	kinds, said := []string{"kill", "stop", "restart"}, []string{"kill -9 the leader", "stop node", "restart every node"}
	out := output(t, ha, append(args, "-n", strconv.Itoa(len(kinds)), "-faults", strings.Join(kinds, ","), "-campaigns", "1")...)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	var r map[string]float64
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &r); err != nil {
		t.Fatalf("the last line: %v\n%s", err, out)
	}
	for name, want := range map[string]int{"faults": len(kinds), "lost": 0, "run_twice": 0, "attempts_charged": 0} {
		if got, there := r[name]; !there || got != float64(want) {
			t.Errorf("%s is not %d in\n%s", name, want, out)
		}
	}
	if r["jobs"] == 0 || r["gap_ms_max"] < r["gap_ms_p50"] || r["gap_ms_max"] <= 0 {
		t.Errorf("no jobs, or wrong gaps in\n%s", out)
	}
	for _, word := range said {
		if !strings.Contains(out, word) {
			t.Errorf("nothing about %q in\n%s", word, out)
		}
	}
}

//go:build linux

package packaging

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// assignments returns the lines of a unit or an environment file that set something.
func assignments(file string) (lines []string) {
	for line := range strings.Lines(read(file)) {
		if !strings.HasPrefix(line, "#") && strings.Contains(line, "=") {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

func unit(name string) *service {
	s := &service{}
	for _, line := range assignments("systemd/" + name) {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "ExecStart":
			s.command = strings.Fields(value)
		case "EnvironmentFile":
			s.env = assignments("systemd/" + strings.TrimPrefix(value, "/etc/heddle/"))
		case "TimeoutStopSec":
			s.grace = must(time.ParseDuration(value + "s"))
		}
	}
	return s
}

func TestUnits(t *testing.T) {
	t.Parallel()
	dsn, dir := pgtest.DSN(t), t.TempDir()
	engine, worker, tokens := unit("heddle-engine.service"), unit("heddle-worker.service"), filepath.Join(dir, "tokens")
	if !strings.HasPrefix(engine.setting("listen"), "127.") || !strings.HasPrefix(engine.setting("discover-listen"), "127.") {
		t.Errorf("the engine is open to other machines: %q", engine.env)
	}
	s := site{engines: []*service{engine}, worker: worker, token: newToken(t, tokens, "ada", "admin")}
	engine.moved = []string{"/etc/heddle", dir, engine.setting("postgres"), dsn}
	engine.onLoopback(t)
	engine.ready = engine.healthCheck(t, "engine", "ready")
	worker.moved = []string{"=TOKEN", "=" + newToken(t, tokens, "worker", "worker"), engine.setting("listen"), engine.api}
	engine.start(t)
	s.exercise(t)
}

func TestUnitsAreValidAndHardened(t *testing.T) {
	t.Parallel()
	analyze, dir := installed.Program(t, "systemd-analyze"), t.TempDir()
	for _, name := range []string{"heddle-engine.service", "heddle-worker.service"} {
		file := filepath.Join(dir, name)
		write(file, strings.Replace(read("systemd/"+name), "ExecStart=", "ExecStart="+theImage().root, 1), 0o644)
		// It only warns of a key that it does not know.
		out, err := command(t.Context(), "", nil, analyze, "verify", "--man=no", file).CombinedOutput()
		if err != nil || strings.Contains(string(out), name) {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		run(t, "", nil, analyze, "security", "--offline=true", "--threshold=20", file) // of 100; a unit without any hardening has 96
	}
}

//go:build linux

package packaging

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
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

// unit returns the service that a unit and its drop-in files describe. Credentials resolve to their source files.
func unit(files ...string) *service {
	s := &service{}
	var lines, fromFile, credentials []string
	for _, name := range files {
		lines = append(lines, assignments("systemd/"+name)...)
	}
	for _, line := range lines {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "ExecStart":
			s.command = strings.Fields(value)
		case "LoadCredential":
			name, source, _ := strings.Cut(value, ":")
			credentials = append(credentials, "%d/"+name, source)
		case "Environment":
			s.env = append(s.env, strings.NewReplacer(credentials...).Replace(value))
		case "EnvironmentFile":
			if value == "" {
				fromFile = nil
			} else {
				fromFile = append(fromFile, assignments("systemd/"+strings.TrimPrefix(value, "/etc/heddle/"))...)
			}
		case "TimeoutStopSec":
			s.grace = must(time.ParseDuration(value + "s"))
		}
	}
	s.env = append(s.env, fromFile...)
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

func TestUnitsRunARaftCluster(t *testing.T) {
	t.Parallel()
	dsn, tokens, ca, addrs := pgtest.DSN(t), filepath.Join(t.TempDir(), "tokens"), porttest.New(t), porttest.Addrs(t, 3)
	s := site{worker: unit("heddle-worker.service"), token: newToken(t, tokens, "ada", "admin"), ca: ca.File}
	s.worker.env = append(s.worker.env,
		"HEDDLE_ENGINE=https://"+strings.Join(addrs, ",https://"), "HEDDLE_TLS_CA="+ca.File, "HEDDLE_TOKEN="+newToken(t, tokens, "worker", "worker"))
	for i, name := range []string{"a", "b", "c"} {
		node, files := unit("heddle-engine.service", "raft.conf"), ca.Issue(t, name, nil)
		wantText(t, read("systemd/raft.conf"), "\nStateDirectory="+strings.TrimPrefix(node.setting("data-dir"), "/var/lib/")+"\n")
		node.api = addrs[i]
		node.moved = []string{
			node.setting("postgres"), dsn, node.setting("peers"), strings.Join(addrs, ","), node.setting("listen"), node.api,
			"NODE_ID=a", "NODE_ID=" + name, node.setting("data-dir"), t.TempDir(),
			"/etc/heddle/tokens", tokens, "/etc/heddle/ca.pem", ca.File, "/etc/heddle/node.pem", files.Cert, "/etc/heddle/node.key", files.Key,
		}
		node.ready = node.healthCheck(t, "engine", "ready")
		node.start(t)
		s.engines = append(s.engines, node)
	}
	s.exercise(t)
}

func TestUnitsAreValidAndHardened(t *testing.T) {
	t.Parallel()
	analyze := installed.Program(t, "systemd-analyze")
	install := func(name, to string) {
		write(to, strings.Replace(read("systemd/"+name), "ExecStart=/", "ExecStart="+theImage().root+"/", 1), 0o644)
	}
	for _, files := range [][]string{{"heddle-engine.service"}, {"heddle-engine.service", "raft.conf"}, {"heddle-worker.service"}} {
		name := files[0]
		file := filepath.Join(t.TempDir(), name)
		install(name, file)
		for _, dropIn := range files[1:] {
			install(dropIn, filepath.Join(file+".d", dropIn))
		}
		// It only warns of a key that it does not know.
		out, err := command(t.Context(), "", nil, analyze, "verify", "--man=no", file).CombinedOutput()
		if err != nil || strings.Contains(string(out), name) {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		run(t, "", nil, analyze, "security", "--offline=true", "--threshold=20", file) // of 100; a unit without any hardening has 96
	}
}

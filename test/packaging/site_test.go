//go:build linux

package packaging

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/program/envflag"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// The longest that the programs take to stop, as docs/operations/engines.md says.
const (
	engineStop = 23 * time.Second
	workerStop = 22 * time.Second // beyond --stop-wait, with a mail that waits for its answer
	stopWait   = 15 * time.Second // the default
)

// service is a program as one of the files describes it.
type service struct {
	command []string
	env     []string
	moved   []string      // pairs: a path or an address of the file, and what stands for it here
	grace   time.Duration // from SIGTERM to SIGKILL
	api     string        // where an engine listens here
	ready   func() error
	process *process
}

// setting returns the value of a flag, from the command line or the environment.
func (s *service) setting(flag string) (value string) {
	for _, v := range s.env {
		if rest, ok := strings.CutPrefix(v, envflag.Variable(flag)+"="); ok {
			value = rest
		}
	}
	for _, word := range s.command {
		if rest, ok := strings.CutPrefix(word, "--"+flag+"="); ok {
			value = rest
		} else if word == "--"+flag {
			value = "true"
		}
	}
	return value
}

// onLoopback gives an engine ports of its own, after checking what it could not notice there.
func (s *service) onLoopback(t *testing.T) {
	t.Helper()
	api, peers := s.setting("listen"), s.setting("discover-listen")
	if !strings.HasSuffix(api, ":7400") || !strings.HasSuffix(peers, ":7401") || s.setting("tokens") == "" {
		t.Fatalf("an engine needs tokens, and the ports 7400 and 7401: %q %q", s.command, s.env)
	}
	if !strings.HasPrefix(api, "127.") && s.setting("tls-cert") == "" && s.setting("allow-plaintext") != "true" {
		t.Fatalf("the engine would refuse to listen at %s: %q %q", api, s.command, s.env)
	}
	addrs := porttest.Addrs(t, 2)
	s.api, s.moved = addrs[0], append(s.moved, "="+api, "="+addrs[0], "="+peers, "="+addrs[1])
}

// exec returns a command in the service's environment, and in no other. The programs are those of the image.
func (s *service) exec(ctx context.Context, words ...string) *exec.Cmd {
	here := func(texts []string) []string {
		texts = slices.Clone(texts)
		for i := range texts {
			texts[i] = strings.NewReplacer(s.moved...).Replace(texts[i])
		}
		return texts
	}
	cmd := exec.CommandContext(ctx, program(words[0]), here(words[1:])...)
	cmd.Dir, cmd.Env = "/", append(here(s.env), "TMPDIR=/nonexistent")
	return cmd
}

// healthCheck returns a probe that runs a command.
func (s *service) healthCheck(t *testing.T, words ...string) func() error {
	return func() error {
		_, err := output(s.exec(t.Context(), words...))
		return err
	}
}

func (s *service) start(t *testing.T) {
	t.Helper()
	s.process = launch(t, s.exec(t.Context(), s.command...))
}

// newToken adds a token to a file, and returns it.
func newToken(t *testing.T, file, name, role string) string {
	t.Helper()
	return strings.TrimSpace(strings.TrimPrefix(run(t, "", nil, program("engine"), "token", name, role, "--file", file), "token:"))
}

// site is an installation whose engines have been started.
type site struct {
	engines []*service
	worker  *service
	token   string // of an admin
	ca      string // file; empty without TLS
}

// heddle runs the command line against the last engine.
func (s site) heddle(t *testing.T, token string, args ...string) (string, error) {
	scheme := "http://"
	if s.ca != "" {
		scheme = "https://"
	}
	path := program("heddle") // The first call builds it, so the limit begins afterwards.
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	env := []string{"HEDDLE_ENGINE=" + scheme + s.engines[len(s.engines)-1].api, "HEDDLE_TOKEN=" + token, "HEDDLE_TLS_CA=" + s.ca}
	return output(command(ctx, "", env, append([]string{path}, args...)...))
}

// together waits until all engines are ready, and reach their leader.
func (s site) together(t *testing.T) {
	t.Helper()
	for _, e := range s.engines {
		e.process.until(t, e.ready)
	}
	s.engines[0].process.until(t, func() error {
		out, err := s.heddle(t, s.token, "cluster", "status", "-o", "json")
		if err != nil {
			return err
		}
		var status struct {
			Members []struct {
				State  string
				Lonely bool
			}
		}
		check(json.Unmarshal([]byte(out), &status))
		well := 0
		for _, m := range status.Members {
			if m.State != "" && !m.Lonely {
				well++
			}
		}
		if well != len(s.engines) {
			return fmt.Errorf("%d of %d engines are well:\n%s", well, len(s.engines), out)
		}
		return nil
	})
}

// exercise starts a job, replaces the engines one by one, and tells the worker to stop. Only then
// does the job end. It must succeed, and run once.
func (s site) exercise(t *testing.T) {
	t.Helper()
	wait := stopWait
	if set := s.worker.setting("stop-wait"); set != "" {
		wait = must(time.ParseDuration(set))
	}
	if s.worker.grace <= wait+workerStop || s.engines[0].grace <= engineStop {
		t.Errorf("%v for the worker or %v for an engine is less than it may need to stop", s.worker.grace, s.engines[0].grace)
	}
	s.together(t)
	if _, err := s.heddle(t, "", "list"); err == nil || !strings.Contains(err.Error(), "token") {
		t.Errorf("a caller without a token: %v", err)
	}

	var calls atomic.Int32
	release := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		calls.Add(1)
		select {
		case <-release:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	s.worker.start(t)
	id, err := s.heddle(t, s.token, "submit", "http", "url="+server.URL, "timeout=10m", "-q")
	if err != nil {
		t.Fatal(err)
	}
	s.worker.process.until(t, func() error {
		if calls.Load() == 0 {
			return fmt.Errorf("the job %s has not started", id)
		}
		return nil
	})

	for _, e := range s.engines {
		e.process.stop(t, e.grace)
		if e.ready() == nil {
			t.Error("an engine that has stopped passes for ready")
		}
		e.start(t)
		s.together(t)
	}

	check(s.worker.process.cmd.Process.Signal(syscall.SIGTERM))
	s.worker.process.says(t, "stopping")
	close(release)
	s.worker.process.wait(t, s.worker.grace)
	if _, err := s.heddle(t, s.token, "watch", strings.TrimSpace(id)); err != nil || calls.Load() != 1 {
		t.Errorf("the job ran %d times: %v", calls.Load(), err)
	}
	for _, e := range s.engines {
		e.process.stop(t, e.grace)
	}
}

// program returns the path of a program in the image.
func program(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(theImage().path, name)
	}
	return filepath.Join(theImage().root, name)
}

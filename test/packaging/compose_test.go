//go:build linux

package packaging

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// composed is a service as "docker compose config" prints it.
type composed struct {
	Command     []string
	Environment map[string]string
	ReadOnly    bool   `json:"read_only"`
	Grace       string `json:"stop_grace_period"`
	Healthcheck struct{ Test []string }
	Volumes     []struct{ Source, Target string }
	Networks    map[string]any
	Ports       []struct {
		Host      string `json:"host_ip"`
		Published string
	}
}

// setUp runs setup.sh in a copy of the Compose files, and returns that and the admin's token.
func setUp(t *testing.T, compose string) (dir, token string) {
	t.Helper()
	dir = t.TempDir()
	copySource(dir, func(file string) bool { return strings.HasPrefix(file, "deploy/compose/") })
	// In the place of "docker run --rm IMAGE PROGRAM ...".
	write(filepath.Join(dir, "docker"), fmt.Sprintf("#!/bin/sh\nshift 3\nPATH=%q exec \"$@\"\n", filepath.Dir(program("engine"))), 0o755)
	env := []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	dir = filepath.Join(dir, "deploy/compose")

	if _, err := output(command(t.Context(), dir, nil, compose, "config")); err == nil {
		t.Error("Compose would start without secrets")
	}
	token = regexp.MustCompile(`HEDDLE_TOKEN=(\S+)`).FindStringSubmatch(run(t, dir, env, "./setup.sh"))[1]
	if _, err := output(command(t.Context(), dir, env, "./setup.sh")); err == nil {
		t.Error("setup.sh has replaced the password of the database")
	}
	for file, mode := range map[string]os.FileMode{".env": 0o600, "engine.env": 0o600, "worker.env": 0o600, "tokens": 0o755, "tokens/tokens": 0o644} {
		if got := must(os.Stat(filepath.Join(dir, file))).Mode().Perm(); got != mode {
			t.Errorf("%s has the mode %v, want %v", file, got, mode)
		}
		run(t, "compose", nil, "git", "check-ignore", strings.Replace(file, "tokens", "tokens/", 1))
	}
	return dir, token
}

// postgresFor stands in for the service postgres. It returns the pair that moves its address.
func postgresFor(t *testing.T, c composed) []string {
	t.Helper()
	dsn, password := pgtest.DSN(t), c.Environment["POSTGRES_PASSWORD"]
	if len(password) < 32 || len(c.Ports) > 0 {
		t.Fatalf("Postgres has the password %q and the ports %v", password, c.Ports)
	}
	role, at := pgtest.Role(t, dsn)
	pgtest.Exec(t, dsn, fmt.Sprintf("ALTER ROLE %s PASSWORD '%s'", role, password))
	probe := strings.NewReplacer("127.0.0.1", at.Hostname(), "5432", at.Port()).Replace(strings.Join(c.Healthcheck.Test[2:], " "))
	run(t, "", nil, append([]string{installed.Program(t, c.Healthcheck.Test[1])}, strings.Fields(probe)...)...)
	return []string{"postgres@postgres:5432/" + c.Environment["POSTGRES_DB"], role + "@" + at.Host + at.Path}
}

func TestCompose(t *testing.T) {
	t.Parallel()
	for file, engines := range map[string]int{"compose.yaml": 1, "compose.three.yaml": 3} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			compose := installed.Program(t, "docker-compose")
			dir, token := setUp(t, compose)
			write(filepath.Join(dir, ".env"), read(filepath.Join(dir, ".env"))+"COMPOSE_FILE="+file+"\n", 0o600)
			write(filepath.Join(dir, "engine.env"), strings.ReplaceAll(read(filepath.Join(dir, "engine.env")), "#HEDDLE_", "HEDDLE_"), 0o600)
			var project struct{ Services map[string]composed }
			check(json.Unmarshal([]byte(run(t, dir, nil, compose, "config", "--format", "json")), &project))
			postgres := project.Services["postgres"]
			delete(project.Services, "postgres")
			database, s, published := postgresFor(t, postgres), site{token: token}, map[string]bool{}
			var addresses []string
			for _, name := range slices.Sorted(maps.Keys(project.Services)) {
				c := project.Services[name]
				one := &service{command: c.Command, env: slices.Clone(theImage().env), moved: slices.Clone(database), grace: must(time.ParseDuration(c.Grace))}
				for key, value := range c.Environment {
					one.env = append(one.env, key+"="+strings.ReplaceAll(value, "$$", "$")) // as "config" prints it
				}
				for _, v := range c.Volumes {
					one.moved = append(one.moved, v.Target, v.Source)
				}
				for _, p := range c.Ports {
					if p.Host != "127.0.0.1" || published[p.Published] {
						t.Errorf("%s publishes %v", name, p)
					}
					published[p.Published] = true
				}
				if _, near := c.Networks["database"]; !c.ReadOnly || near == (name == "worker") {
					t.Errorf("%s is not read-only, or has the wrong networks: %v", name, c.Networks)
				}
				if name == "worker" {
					s.worker = one
					continue
				}
				if !strings.Contains(one.setting("on-problem"), `"${problem.title}"`) {
					t.Errorf("%s lacks the settings of engine.env: %q", name, one.env)
				}
				if c.Healthcheck.Test[0] != "CMD" {
					t.Errorf("the health check of %s needs a shell", name)
				}
				one.onLoopback(t)
				one.ready = one.healthCheck(t, c.Healthcheck.Test[1:]...)
				one.start(t)
				s.engines, addresses = append(s.engines, one), append(addresses, "//"+name+":7400", "//"+one.api)
			}
			if listed := strings.Split(s.worker.setting("engine"), ","); len(s.engines) != engines || len(listed) != engines {
				t.Fatalf("there are %d engines, and the worker knows %q", len(s.engines), listed)
			}
			s.worker.moved = append(s.worker.moved, addresses...)
			s.exercise(t)
		})
	}
}

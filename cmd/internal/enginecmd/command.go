// Package enginecmd has the commands that start and manage engines: their flags, their messages, and
// the settings of the process. The programs engine and heddle call it. Its goroutines have ended when
// a command returns.
package enginecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/release"
)

const usage = `usage: engine <command> [flags]

commands:
  dev       run an engine with its own embedded PostgreSQL
  serve     run an engine on an existing PostgreSQL
  ready     ask the engine on this machine whether it is ready
  cluster   show or change a cluster of engines
  token     create a token for a person, a program or a worker
  migrate   apply, roll back or list schema migrations
  version   print the version

"engine <command> --help" lists the flags. Each flag can also be set in the
environment: --data-dir is HEDDLE_DATA_DIR. Flags take precedence.
`

// collectAt is the growth of the heap, in percent, at which the collector runs.
// What an engine holds is small, what it passes through is not: with Go's 100
// the collector takes an eighth of its CPU under load.
const collectAt = 300

// heapSample is how much is allocated between two samples of the heap's profile.
// An engine allocates in large pieces; at Go's half a megabyte nearly each of
// them is a sample, and they take a twentieth of its CPU.
const heapSample = 8 << 20

// tune sets up the process for an engine.
var tune = sync.OnceValue(func() error {
	runtime.MemProfileRate = heapSample
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(collectAt)
	}
	keepWithinMemory()
	return engine.CollectRaftMetrics()
})

// Main is the program engine. It ends the process. version is what the linker has set.
func Main(version string) {
	// The first signal asks for a clean end; the second one ends at once.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	code := Command{Name: "engine", Version: release.Version(version), Env: os.Getenv, Stdout: os.Stdout, Stderr: os.Stderr}.Run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

// errUsage: the command line is wrong; what is wrong has been printed.
var errUsage = errors.New("usage")

// Command is one run of a command, such as serve.
type Command struct {
	Name           string // what is typed before the command, such as "engine" or "heddle engine"
	Version        string
	Env            func(string) string
	Stdout, Stderr io.Writer
	Companion      Companion // of dev; may be nil
}

// Run runs the command that args begin with, and prints what went wrong. It returns the exit code.
func (c Command) Run(ctx context.Context, args []string) int {
	stdout, stderr := c.Stdout, c.Stderr
	if len(args) == 0 {
		fmt.Fprint(stderr, usage)
		return 2
	}
	p := program{name: c.Name, version: c.Version, env: c.Env, out: stdout, err: stderr, companion: c.Companion}
	var err error
	switch args[0] {
	case "dev":
		err = p.dev(ctx, args[1:])
	case "serve":
		err = p.serve(ctx, args[1:])
	case "ready":
		err = p.ready(ctx, args[1:])
	case "cluster":
		err = p.cluster(ctx, args[1:])
	case "token":
		err = p.token(args[1:])
	case "migrate":
		err = p.migrate(ctx, args[1:])
	case "version", "--version", "-version":
		fmt.Fprintf(stdout, "heddle engine %s (%s %s/%s)\n", c.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	case "help", "-h", "--help", "-help":
		fmt.Fprint(stdout, usage)
	default:
		fmt.Fprintf(stderr, "engine: unknown command %q\n\n%s", args[0], usage)
		return 2
	}
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errUsage):
		return 2
	}
	p.explain(err)
	return 1
}

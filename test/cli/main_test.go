// Package cli tests the programs heddle, engine and worker as processes, against real engines.
package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// The exit codes that docs/cli.md promises.
const (
	exitDone        = 0
	exitRefused     = 1
	exitUsage       = 2
	exitFailed      = 3
	exitNoAnswer    = 4
	exitTimeout     = 5
	exitInterrupted = 130
)

// said is what a program has printed, and its exit code.
type said struct {
	code     int
	out, err string
}

// transcript is the output of a program. It can be read while the program is running.
type transcript struct{ logtest.Log }

// await returns once a text has been printed.
func (s *transcript) await(t *testing.T, text string) {
	t.Helper()
	s.awaitTimes(t, text, 1)
}

func (s *transcript) awaitTimes(t *testing.T, text string, times int) {
	t.Helper()
	await.NoError(t, fmt.Sprintf("%q is printed %d times", text, times), func() error {
		if printed := s.String(); strings.Count(printed, text) < times {
			return fmt.Errorf("the output is:\n%s", printed)
		}
		return nil
	})
}

// process is one run of a program.
type process struct {
	t           *testing.T
	cmd         *exec.Cmd
	out, stderr *transcript
	interrupt   func()
	// exited is closed when the process has exited.
	exited chan struct{}
}

// newProcess prepares a run of cmd/NAME. Its environment has only these variables, such as HEDDLE_ENGINE=URL, and the PATH.
func newProcess(t *testing.T, name string, env []string, args ...string) *process {
	t.Helper()
	ctx, interrupt := context.WithCancel(context.Background())
	p := &process{t: t, interrupt: interrupt, out: &transcript{}, stderr: &transcript{}, exited: make(chan struct{})}
	p.cmd = exec.CommandContext(ctx, harness.Program(t, "cmd/"+name), args...)
	p.cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	p.cmd.Stdout, p.cmd.Stderr = p.out, p.stderr
	p.cmd.Cancel = func() error { return p.cmd.Process.Signal(os.Interrupt) }
	p.cmd.WaitDelay = await.Patience
	return p
}

// start starts the process. If it is still running at the end of the test, it is interrupted as by Ctrl+C.
func (p *process) start() *process {
	p.t.Helper()
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait() // wait returns the exit code
		close(p.exited)
	}()
	p.t.Cleanup(func() {
		p.interrupt()
		<-p.exited
	})
	return p
}

// startAtTerminal starts the process with a pseudo-terminal as its standard input, and returns the keyboard.
func (p *process) startAtTerminal() (keyboard io.Writer) {
	p.t.Helper()
	master, terminal, err := pty.Open()
	if err != nil {
		p.t.Fatal(err)
	}
	defer terminal.Close()
	p.cmd.Stdin = terminal
	p.start()
	go func() {
		<-p.exited
		master.Close()
	}()
	return master
}

func (p *process) wait() said {
	p.t.Helper()
	await.Receive(p.t, "the exit of "+p.cmd.String(), p.exited)
	return said{p.cmd.ProcessState.ExitCode(), p.out.String(), p.stderr.String()}
}

// call runs heddle without any input.
func call(t *testing.T, env []string, args ...string) said {
	t.Helper()
	return newProcess(t, "heddle", env, args...).start().wait()
}

// callAtTerminal runs heddle at a terminal, and types the input. Any further question is answered with Ctrl+D.
func callAtTerminal(t *testing.T, env []string, input string, args ...string) said {
	t.Helper()
	const ctrlD, maxQuestions = "\x04", 10
	p := newProcess(t, "heddle", env, args...)
	fmt.Fprint(p.startAtTerminal(), input+strings.Repeat(ctrlD, maxQuestions))
	return p.wait()
}

// background runs heddle until it exits or is interrupted. The transcript has both of its outputs.
func background(t *testing.T, args ...string) (all *transcript, interrupt func(), code <-chan int) {
	t.Helper()
	p := newProcess(t, "heddle", nil, args...)
	p.cmd.Stderr = p.out
	p.start()
	exitCode := make(chan int, 1)
	go func() {
		<-p.exited
		exitCode <- p.cmd.ProcessState.ExitCode()
	}()
	return p.out, p.interrupt, exitCode
}

// startWorker runs the ready-made worker until the test ends, and checks that it then stops without an error.
func startWorker(t *testing.T, flags ...string) {
	t.Helper()
	p := newProcess(t, "worker", nil, flags...).start()
	p.stderr.await(t, "worker started")
	t.Cleanup(func() {
		p.interrupt()
		if got := p.wait(); got.code != exitDone {
			t.Errorf("the worker has exited with %d:\n%s", got.code, got.err)
		}
	})
}

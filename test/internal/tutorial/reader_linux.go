package tutorial

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// patience is far beyond what a command takes on a busy machine, even one that compiles.
const patience = 5 * time.Minute

// killedExitCode is what a shell reports for a program that SIGKILL has ended.
const killedExitCode = 128 + int(syscall.SIGKILL)

// Reader has a folder, the program heddle and some terminals. Their engine has ports and a data directory of its own.
type Reader struct {
	t        *testing.T
	dir      string
	env      []string
	replaced []string            // pairs of what a command says and what is run in its place
	exports  map[string]string   // by terminal: the lines that have set its variables
	running  map[string]*process // by terminal

	repeated    []string       // the beginnings of the commands that are repeated until they print what the page shows
	ignored     *regexp.Regexp // what may differ between the page and an output; nil if only the usual things do
	independent bool           // see SeparateTerminals
}

// NewReader returns a reader who works in dir, and finds the program heddle in bin.
func NewReader(t *testing.T, bin, dir string) *Reader {
	t.Helper()
	rounds.Usual(t)
	data, err := os.MkdirTemp("", "heddle-tutorial-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(data) })
	if err := os.Chmod(data, 0o755); err != nil { // as root, Postgres runs as another user
		t.Fatal(err)
	}
	addrs := porttest.Addrs(t, 2)
	r := &Reader{t: t, dir: dir, exports: map[string]string{}, running: map[string]*process{}}
	r.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "HEDDLE_") })
	r.Setenv("PATH="+bin+":"+os.Getenv("PATH"), "HEDDLE_LISTEN="+addrs[0], "HEDDLE_ENGINE=http://"+addrs[0])
	r.Replace("heddle dev", "heddle dev --data-dir "+data+" --mail-listen "+addrs[1])
	return r
}

// Setenv sets variables, given as NAME=value, in all terminals.
func (r *Reader) Setenv(variables ...string) { r.env = append(r.env, variables...) }

// Replace changes a part of each later command, such as the name of a server that the reader has to fill in.
func (r *Reader) Replace(printed, typed string) { r.replaced = append(r.replaced, printed, typed) }

// Repeat makes the reader repeat the commands that begin with a prefix, until they end as the page shows.
func (r *Reader) Repeat(prefix string) { r.repeated = append(r.repeated, prefix) }

// Ignore lets the page and an output differ where both match one of the regular expressions.
func (r *Reader) Ignore(patterns ...string) {
	r.ignored = regexp.MustCompile(strings.Join(patterns, "|"))
}

// SeparateTerminals is for a page about a cluster. A command for a terminal then stops only what runs in that terminal,
// and the page may kill that program with SIGKILL.
func (r *Reader) SeparateTerminals() { r.independent = true }

// Follow does what the blocks in the text of a page say, and then stops what is still running.
func (r *Reader) Follow(page string) {
	r.t.Helper()
	blocks := blocksOf(page)
	if len(blocks) == 0 {
		r.t.Fatal("the page has no blocks")
	}
	for _, b := range blocks {
		commands := commandsOf(b.text)
		switch {
		case b.language == "console" && len(commands) > 0:
			for _, c := range commands {
				r.enter(c)
			}
		case b.language != "console" && b.file != "":
			r.save(b)
		default:
			r.t.Fatalf("this block has neither commands nor the name of a file:\n%s", b.text)
		}
	}
	r.interruptFrom("1")
}

func (r *Reader) save(b block) {
	r.t.Helper()
	path, text := filepath.Join(r.dir, b.file), b.text
	if b.language == "diff" {
		old, err := os.ReadFile(path)
		r.check(err)
		text, err = patched(string(old), b.text)
		r.check(err)
	}
	r.check(os.WriteFile(path, []byte(text), 0o600))
}

func (r *Reader) enter(c command) {
	r.t.Helper()
	switch {
	case r.independent:
		r.interrupt(c.terminal)
	case c.terminal != "":
		r.interruptFrom(c.terminal)
	}
	line := strings.NewReplacer(r.replaced...).Replace(c.line)
	if strings.HasPrefix(line, "export ") {
		r.exports[c.terminal] += line + "\n"
		return
	}
	script := r.exports[c.terminal] + line
	if slices.ContainsFunc(r.repeated, func(prefix string) bool { return strings.HasPrefix(c.line, prefix) }) {
		r.repeat(script, c)
		return
	}
	p := r.start(script)
	if c.terminal != "" {
		r.running[c.terminal] = p
		r.awaitOutput(p, c.output+"…")
		return
	}
	r.awaitEnd(p, c.exitCode)
	if printed := p.log.String(); !r.shows(c.output, printed) {
		r.t.Errorf("%s prints:\n%s\nbut the page shows:\n%s", c.line, printed, c.output)
	}
}

// repeat runs the script of a command until its output and its exit code are those of the page.
func (r *Reader) repeat(script string, c command) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	r.check(await.PollEvery(ctx, 200*time.Millisecond, func() error {
		cmd := exec.CommandContext(ctx, "sh", "-c", script)
		cmd.Dir, cmd.Env = r.dir, r.env
		printed, _ := cmd.CombinedOutput() // the exit code is -1 if it did not run
		if code := cmd.ProcessState.ExitCode(); code != c.exitCode || !r.shows(c.output, string(printed)) {
			return fmt.Errorf("%s prints, with the exit code %d:\n%s\nbut the page shows, with the exit code %d:\n%s", c.line, code, printed, c.exitCode, c.output)
		}
		r.t.Logf("$ %s\n%s", c.line, printed)
		return nil
	}))
}

func (r *Reader) shows(shown, printed string) bool {
	if r.ignored != nil {
		shown, printed = r.ignored.ReplaceAllString(shown, "?"), r.ignored.ReplaceAllString(printed, "?")
	}
	return shows(shown, printed)
}

// interruptFrom presses Ctrl+C in a terminal, and before that in the higher ones, since workers stop before their engine.
func (r *Reader) interruptFrom(lowest string) {
	r.t.Helper()
	for _, terminal := range slices.Backward(slices.Sorted(maps.Keys(r.running))) {
		if terminal < lowest {
			return
		}
		r.interrupt(terminal)
	}
}

// interrupt presses Ctrl+C in a terminal, if something has been started there.
func (r *Reader) interrupt(terminal string) {
	r.t.Helper()
	p := r.running[terminal]
	if p == nil {
		return
	}
	delete(r.running, terminal)
	err := p.signal(syscall.SIGINT)
	if r.independent {
		r.awaitEnd(p, 0, killedExitCode) // the signal fails if the page has killed the program
		return
	}
	r.check(err)
	r.awaitEnd(p, 0)
}

// process is a shell and what it has started.
type process struct {
	script string
	cmd    *exec.Cmd
	log    logtest.Log
	ended  chan struct{}
}

func (p *process) signal(s syscall.Signal) error { return syscall.Kill(-p.cmd.Process.Pid, s) }

func (r *Reader) start(script string) *process {
	r.t.Helper()
	// The trap lets the shell outlive Ctrl+C, and pass on the exit code of its command.
	p := &process{script: script, cmd: exec.CommandContext(r.t.Context(), "sh", "-c", "trap : INT TERM\n"+script), ended: make(chan struct{})}
	p.cmd.Dir, p.cmd.Env = r.dir, r.env
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = r.keyboard("yes\n"), &p.log, &p.log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.cmd.Cancel = func() error { return p.signal(syscall.SIGTERM) }
	p.cmd.WaitDelay = patience
	r.check(p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // awaitEnd looks at the exit code
		close(p.ended)
	}()
	r.t.Cleanup(func() { <-p.ended })
	return p
}

// keyboard returns a terminal at which the reader has typed an answer, in case the command asks.
func (r *Reader) keyboard(answer string) *os.File {
	r.t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	r.check(err)
	r.t.Cleanup(func() { keys.Close() })
	r.check(unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(keys.Fd()), unix.TIOCGPTN)
	r.check(err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	r.check(err)
	r.t.Cleanup(func() { terminal.Close() })
	_, err = keys.WriteString(answer)
	r.check(err)
	return terminal
}

func (r *Reader) awaitOutput(p *process, shown string) {
	r.t.Helper()
	err := await.PollFor(patience, func() error {
		if r.shows(shown, p.log.String()) {
			return nil
		}
		select {
		case <-p.ended:
			return await.Abort(errors.New("it has ended"))
		default:
			return await.ErrNotYet
		}
	})
	if err != nil {
		r.t.Fatalf("%s prints:\n%s\nbut the page shows that it keeps running, with:\n%s", p.script, p.log.String(), shown)
	}
}

func (r *Reader) awaitEnd(p *process, exitCodes ...int) {
	r.t.Helper()
	select {
	case <-p.ended:
	case <-time.After(patience):
		r.t.Fatalf("%s has not ended:\n%s", p.script, p.log.String())
	}
	r.t.Logf("$ %s\n%s", p.script, p.log.String())
	if got := p.cmd.ProcessState.ExitCode(); !slices.Contains(exitCodes, got) {
		r.t.Fatalf("the exit code is %d, but the page says %d", got, exitCodes[0])
	}
}

func (r *Reader) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

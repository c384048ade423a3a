package conformance

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
)

// checkout is the root of the repository, from the folder of this package.
const checkout = "../.."

// program is how an actor is started.
type program struct {
	name    string
	command string // for the shell
}

// outputLine has the keys of all lines that an actor prints.
type outputLine struct {
	Lacks []string

	Effect, Interrupted, Key string
	ID, Attempt              int

	Done         int
	Value, Error json.RawMessage
}

// process is a running actor.
type process struct {
	name    string
	command *exec.Cmd
	lacks   chan []string // gets its first line
	ended   chan struct{} // closed once it has exited, and its output is read
	mayExit atomic.Bool
	// stopAskedAt is when a move has asked the actor to stop, or nil.
	stopAskedAt atomic.Pointer[time.Time]

	inputMu sync.Mutex
	input   io.WriteCloser
}

// startProcess starts an actor. What it prints goes to the journal that is current at the time.
func startProcess(actor program, env []string, current func() *journal) (*process, error) {
	command := exec.Command("sh", "-c", "exec "+actor.command)
	command.Dir = checkout
	command.WaitDelay = await.Patience // A child of the actor may keep its standard error open.
	command.Env = append(os.Environ(), env...)
	command.Stderr = writerFunc(func(text []byte) { current().note("%s logs: %s", actor.name, text) })
	input, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	p := &process{name: actor.name, command: command, input: input, lacks: make(chan []string, 1), ended: make(chan struct{})}
	go p.readUntilExit(output, current)
	return p, nil
}

type writerFunc func([]byte)

func (write writerFunc) Write(text []byte) (int, error) {
	write(text)
	return len(text), nil
}

func (p *process) readUntilExit(output io.Reader, current func() *journal) {
	defer close(p.ended)
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, 16<<20)
	for isFirst := true; lines.Scan(); isFirst = false {
		j := current()
		j.note("%s prints: %s", p.name, lines.Bytes())
		var line outputLine
		switch err := json.Unmarshal(lines.Bytes(), &line); {
		case err != nil:
			j.fail(fmt.Errorf("the actor has printed %.200q, which is no line of the protocol; logs go to standard error: %w", lines.Text(), err))
		case isFirst && line.Lacks == nil:
			j.fail(fmt.Errorf(`the actor's first line is %.200s; it has to be like {"lacks": []}`, lines.Text()))
		case isFirst:
			p.lacks <- line.Lacks
		default:
			j.addLine(p, line)
		}
	}
	_ = p.command.Wait() // ProcessState has the outcome
	if !p.mayExit.Load() {
		current().fail(fmt.Errorf("the actor has ended by itself: %v", p.command.ProcessState))
	}
}

func (p *process) send(command any) {
	p.inputMu.Lock()
	defer p.inputMu.Unlock()
	_, _ = fmt.Fprintf(p.input, "%s\n", toJSON(command)) // readUntilExit reports an actor that has ended
}

// expectStop is called before the actor is asked to stop.
func (p *process) expectStop() {
	p.stopAskedAt.Store(new(time.Now()))
	p.mayExit.Store(true)
}

// reportsAtStop is how long a stopping worker waits for the answers to its last reports.
const reportsAtStop = 5 * time.Second

// mayHaveGivenUp reports whether the actor has been stopping for so long that it need not wait for its reports any longer.
func (p *process) mayHaveGivenUp() bool {
	asked := p.stopAskedAt.Load()
	return asked != nil && time.Since(*asked) >= reportsAtStop
}

// kill ends the process as a crash does. Closing its input also ends an actor that a wrapper has started.
func (p *process) kill() {
	p.mayExit.Store(true)
	_ = p.command.Process.Kill() // it may have ended already
	p.input.Close()
	<-p.ended
}

package dagtest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

// Case is a line of the table of cases: a graph, the events that happen to it, and the expected result.
type Case struct {
	Name   string // begins with its number
	Graph  string // in the notation of Parse
	Events string // separated by spaces; or "cycle" if the graph must be refused
	Expect string // the states at the end, such as "a=S,b=K"
}

// ParseCases reads a table of cases. Each line has the form "number name | graph | events | expected",
// and "//" begins a comment.
func ParseCases(text string) ([]Case, error) {
	var cases []Case
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "//")
		if strings.TrimSpace(line) == "" {
			continue
		}
		fields := strings.Split(line, "|")
		if len(fields) != 4 {
			return nil, fmt.Errorf("line %d has %d fields", i+1, len(fields))
		}
		for j := range fields {
			fields[j] = strings.TrimSpace(fields[j])
		}
		cases = append(cases, Case{Name: fields[0], Graph: fields[1], Events: fields[2], Expect: fields[3]})
	}
	return cases, nil
}

// Engine is what a case can be run on, such as a *Sim.
type Engine interface {
	Apply(events ...dag.Event) (dag.Decision, error)
	Start(job dag.ID) error
	Append(batch dag.ID, g *dag.Graph, inside bool) (dag.ID, error)
	Node(id dag.ID) dag.Node
	Starts(id dag.ID) int
}

// Run plays the case on an engine that open creates, and returns an error if the result differs from the
// expected one. If after is not nil, Run calls it after each event.
func (c Case) Run(open func(*dag.Graph) (Engine, error), after func() error) error {
	g, ids, err := Parse(c.Graph)
	if err != nil {
		return err
	}
	err = g.Validate(dag.Limits{})
	if c.Events == "cycle" {
		var cycle *dag.CycleError
		if !errors.As(err, &cycle) {
			return fmt.Errorf("the graph has a cycle, which is not noticed: %v", err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	engine, err := open(&g)
	if err != nil {
		return err
	}
	r := &caseRunner{engine: engine, ids: ids}
	for _, event := range strings.Fields(c.Events) {
		if err := r.playEvent(event); err != nil {
			return fmt.Errorf("at %q: %w", event, err)
		}
		if after != nil {
			if err := after(); err != nil {
				return fmt.Errorf("after %q: %w", event, err)
			}
		}
	}
	return r.checkStates(c.Expect)
}

// caseRunner plays the events of one case. ids has the numbers of the nodes by their names.
type caseRunner struct {
	engine Engine
	ids    map[string]dag.ID
}

// playEvent plays one word of Case.Events. "[a=S]" checks states on the way, and an event with "!"
// before it must be refused.
func (r *caseRunner) playEvent(event string) error {
	if strings.HasPrefix(event, "[") {
		return r.checkStates(strings.Trim(event, "[]"))
	}
	if refused, ok := strings.CutPrefix(event, "!"); ok {
		err := r.applyEvent(refused)
		if !errors.Is(err, dag.ErrRefused) {
			return fmt.Errorf("should be refused: %v", err)
		}
		return nil
	}
	return r.applyEvent(event)
}

// applyEvent applies an append such as "+B{x;y<x}", a command such as "c:a", or an event of a job such as "a+".
func (r *caseRunner) applyEvent(event string) error {
	if batch, ok := strings.CutPrefix(event, "+"); ok {
		batch, text, _ := strings.Cut(strings.TrimSuffix(batch, "}"), "{")
		return r.appendGraph(batch, text)
	}
	if verb, name, ok := strings.Cut(event, ":"); ok {
		return r.applyCommand(verb, name)
	}
	return r.applyJobEvent(event)
}

// commands are the events of the form "verb:node", by their verbs.
var commands = map[string]dag.Event{
	"c": {Kind: dag.Cancel},
	"C": {Kind: dag.Cancel, Force: true},
	"r": {Kind: dag.Retry},
	"R": {Kind: dag.Retry, Downstream: true},
	"d": {Kind: dag.Dismiss},
	"k": {Kind: dag.Dismiss, Outcome: dag.Skipped},
	"n": {Kind: dag.Rerun},
	"o": {Kind: dag.Rerun, Only: true},
	"g": {Kind: dag.GiveUp},
	"s": {Kind: dag.Seal},
	"l": {Kind: dag.LeaveOut},
}

func (r *caseRunner) applyCommand(verb, name string) error {
	id, err := r.idOf(name)
	if err != nil {
		return err
	}
	e, ok := commands[verb]
	if !ok {
		return fmt.Errorf("no event %q", verb)
	}
	e.Node = id
	_, err = r.engine.Apply(e)
	return err
}

// applyJobEvent starts a job if it is not running yet. After "a>" it goes on running, after "a+" it
// has succeeded, after "a-" it has failed, and after "a~" it has skipped itself.
func (r *caseRunner) applyJobEvent(event string) error {
	id, err := r.idOf(event[:len(event)-1])
	if err != nil {
		return err
	}
	if n := r.engine.Node(id); n.State == dag.Released && !n.Running && !n.Queued {
		if err := r.engine.Start(id); err != nil {
			return err
		}
	}
	switch event[len(event)-1] {
	case '>':
		return nil
	case '+':
		_, err = r.engine.Apply(dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded})
	case '-':
		_, err = r.engine.Apply(dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Failed})
	case '~':
		_, err = r.engine.Apply(dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Skipped})
	default:
		err = fmt.Errorf("no event %q", event)
	}
	return err
}

func (r *caseRunner) appendGraph(batch, text string) error {
	id, err := r.idOf(batch)
	if err != nil {
		return err
	}
	g, names, err := ParseAppended(text, id, r.ids)
	if err != nil {
		return err
	}
	const inside = false
	first, err := r.engine.Append(id, &g, inside)
	if err != nil {
		return err
	}
	for name, negativeID := range names { // -1 becomes first, -2 the next number, and so on
		r.ids[name] = first - negativeID - 1
	}
	return nil
}

func (r *caseRunner) idOf(name string) (dag.ID, error) {
	id, ok := r.ids[name]
	if !ok {
		return 0, fmt.Errorf("no node %q", name)
	}
	return id, nil
}

// checkStates compares nodes with a list such as "a=S#1,B=N". Each has the Letter of its state,
// and may have after "#" how often it must have started.
func (r *caseRunner) checkStates(text string) error {
	var wrong []error
	for _, field := range strings.FieldsFunc(text, func(c rune) bool { return c == ',' || c == ' ' }) {
		name, want, _ := strings.Cut(field, "=")
		id, err := r.idOf(name)
		if err != nil {
			return err
		}
		want, wantStarts, hasStarts := strings.Cut(want, "#")
		if got := Letter(r.engine.Node(id)); got != want {
			wrong = append(wrong, fmt.Errorf("%s is %s, not %s", name, got, want))
		}
		if hasStarts {
			if got := strconv.Itoa(r.engine.Starts(id)); got != wantStarts {
				wrong = append(wrong, fmt.Errorf("%s started %s times, not %s", name, got, wantStarts))
			}
		}
	}
	return errors.Join(wrong...)
}

// Letter returns the state of a node as the table of cases writes it: B for blocked, Q for queued, P for parked, R for
// ready, N for running, S for succeeded, F for failed, C for cancelled, X for stopped and K for skipped.
func Letter(n dag.Node) string {
	switch {
	case n.Queued:
		return "Q"
	case n.Stopped && n.State == dag.Ended:
		return "X"
	case n.State == dag.Blocked:
		return "B"
	case n.Parked:
		return "P"
	case n.State == dag.Released && !n.IsBatch && !n.Running:
		return "R"
	case n.State == dag.Released:
		return "N"
	}
	switch n.Outcome {
	case dag.Succeeded:
		return "S"
	case dag.Failed:
		return "F"
	case dag.Cancelled:
		return "C"
	case dag.Skipped:
		return "K"
	}
	return "?"
}

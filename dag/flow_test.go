package dag_test

import (
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

//go:embed testdata/flows.txt
var flowTable string

func TestFlowCases(t *testing.T) {
	cases, err := dagtest.ParseCases(flowTable)
	if err != nil || len(cases) == 0 {
		t.Fatalf("%d cases: %v", len(cases), err)
	}
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			for _, limit := range []int32{0, 1} {
				var p flowCase
				p.sim, p.ids = simulate(t, c.Graph, limit)
				for event := range strings.FieldsSeq(c.Events + " [" + c.Expect + "]") {
					if err := errors.Join(p.play(event), p.sim.Check(), p.sim.Drain(1), p.sim.Check()); err != nil {
						t.Fatalf("cascade limit %d: at %q: %v", limit, event, err)
					}
				}
			}
		})
	}
}

// flowCase plays the events of testdata/flows.txt.
type flowCase struct {
	sim *dagtest.Sim
	ids map[string]dag.ID
}

func (p *flowCase) id(name string) dag.ID {
	id, ok := p.ids[name]
	if !ok {
		panic("no node " + name)
	}
	return id
}

// running returns a node, which starts if it is ready.
func (p *flowCase) running(name string) dag.ID {
	_ = p.sim.Start(p.id(name))
	return p.id(name)
}

func (p *flowCase) play(event string) error {
	if event[0] == '[' {
		return p.expect(strings.Trim(event, "[]"))
	}
	if refused, ok := strings.CutPrefix(event, "!"); ok {
		if err := p.play(refused); !errors.Is(err, dag.ErrRefused) {
			return fmt.Errorf("should be refused: %v", err)
		}
		return nil
	}
	if i := strings.IndexAny(event, "{["); i >= 0 {
		return p.grow(event[:i], event[i+1:len(event)-1], event[i] == '[')
	}
	if verb, names, ok := strings.Cut(event, ":"); ok {
		return p.command(verb, strings.Split(names, "/"))
	}
	id := p.running(event[:len(event)-1])
	outcome, ends := map[byte]dag.Outcome{'+': dag.Succeeded, '-': dag.Failed}[event[len(event)-1]]
	if ends {
		_, err := p.sim.Apply(dag.Event{Kind: dag.Report, Node: id, Outcome: outcome})
		return err
	} else if !p.sim.Node(id).Running {
		return dag.ErrRefused
	}
	return nil
}

func (p *flowCase) command(verb string, names []string) error {
	e, ok := map[string]dag.Event{
		"c": {Kind: dag.Cancel}, "C": {Kind: dag.Cancel, Force: true}, "d": {Kind: dag.Dismiss},
		"r": {Kind: dag.Retry}, "R": {Kind: dag.Retry, Downstream: true}, "f": {Kind: dag.Retry, Fresh: true}, "F": {Kind: dag.Retry, Force: true, Downstream: true},
		"p": {Kind: dag.Park}, "P": {Kind: dag.Park, Force: true}, "w": {Kind: dag.Wake}, "u": {Kind: dag.Use}, "l": {Kind: dag.Filled},
		"x": {Kind: dag.Drop},
	}[verb]
	if !ok {
		return fmt.Errorf("no event %q", verb)
	}
	e.Node = p.id(names[0])
	var earlier []dag.Event
	switch e.Kind {
	case dag.Retry:
		for _, name := range names[1:] {
			earlier = append(earlier, e)
			e.Node = p.id(name)
		}
	case dag.Drop:
		for _, name := range names {
			e.Members = append(e.Members, p.id(name))
		}
	case dag.Use:
		e.Node, e.Members = p.sim.Node(e.Node).Batch, []dag.ID{e.Node}
	case dag.Park:
		p.running(names[0])
		for _, name := range names[1:] {
			if name == "*" {
				e.Members = append(e.Members, dag.AnyCall)
			} else {
				e.Members = append(e.Members, p.id(name))
			}
		}
	}
	_, err := p.sim.Apply(append(earlier, e)...)
	return err
}

// grow makes calls, fills a batch, or appends if the name begins with "+" or "^".
func (p *flowCase) grow(name, text string, filling bool) error {
	name, appends := strings.CutPrefix(name, "+")
	name, byJob := strings.CutPrefix(name, "^")
	into, first := p.running(name), dag.ID(len(p.sim.Nodes()))
	if byJob {
		into = p.sim.Node(into).Batch
	}
	g, names, err := dagtest.ParseAppended(text, into, p.ids)
	if err != nil {
		return err
	}
	for name, n := range names {
		p.ids[name] = first - n - 1
	}
	if appends {
		_, err := p.sim.Append(into, &g, false)
		return err
	}
	e, err := callEvent(p.sim, into, &g, filling)
	if byJob {
		const returned = false
		e = dag.AddedBy(p.sim.Node(p.id(name)), returned, e.New, e.Edges)
	}
	if err == nil {
		_, err = applyRound(p.sim, e)
	}
	return err
}

// callEvent returns the event that puts a graph into a flow, or into a batch that is one of its calls.
func callEvent(sim *dagtest.Sim, into dag.ID, g *dag.Graph, filling bool) (dag.Event, error) {
	nodes, edges, err := g.Grow(dag.Into{Batch: into, First: dag.ID(len(sim.Nodes()))}, dag.Limits{})
	if err != nil {
		return dag.Event{}, err
	}
	nodes[0].Filling = filling
	e := dag.Event{Kind: dag.Call, Flow: into, Node: into, New: nodes, Edges: edges}
	if n := sim.Node(into); n.IsBatch {
		e.Flow = n.Batch
	}
	return e, nil
}

// applyRound applies an event. As in the store, a flow has begun with its first call.
func applyRound(sim *dagtest.Sim, e dag.Event) (dag.Decision, error) {
	if e.Kind == dag.Call && sim.Node(e.Flow).Running {
		sim.Begin(e.Flow)
	}
	return sim.Apply(e)
}

func (p *flowCase) expect(text string) error {
	var wrong []error
	for field := range strings.SplitSeq(text, ",") {
		name, want, _ := strings.Cut(field, "=")
		got := dagtest.Letter(p.sim.Node(p.id(name)))
		if strings.Contains(want, "#") {
			got += "#" + strconv.Itoa(p.sim.Starts(p.id(name)))
		}
		if got != want {
			wrong = append(wrong, fmt.Errorf("%s is %s, not %s", name, got, want))
		}
	}
	return errors.Join(wrong...)
}

func TestFlowEventsAreChecked(t *testing.T) {
	var p flowCase
	p.sim, p.ids = simulate(t, "f* g* x", 0)
	if err := errors.Join(p.play("f{a}"), p.play("g>"), p.play("x>")); err != nil {
		t.Fatal(err)
	}
	other := []dag.ID{p.id("a")}
	for name, e := range map[string]dag.Event{
		"a job parks":                  {Kind: dag.Park, Node: p.id("x")},
		"a job makes a call":           {Kind: dag.Call, Node: p.id("x"), Flow: p.id("x")},
		"a flow awaits a foreign call": {Kind: dag.Park, Node: p.id("g"), Members: other},
		"a flow uses a foreign call":   {Kind: dag.Use, Node: p.id("g"), Members: other},
		"a batch uses a member":        {Kind: dag.Use, Node: dag.Root, Members: []dag.ID{p.id("x")}},
	} {
		if _, err := p.sim.Apply(e); !errors.Is(err, dag.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

package dag_test

import (
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// story records a random run, and prints it much like a line of testdata/cases.txt, with numbers for names.
type story struct {
	graph *dag.Graph
	sim   *dagtest.Sim
	moves []string
}

// note records an event, or the start of a job.
func (s *story) note(e dag.Event, start dag.ID) {
	verbs := map[dag.Kind]string{
		dag.Cancel: "c", dag.Retry: "r", dag.Dismiss: "d", dag.GiveUp: "g", dag.Seal: "s", dag.LeaveOut: "l",
		dag.Rerun: "rerun", dag.Step: "step", dag.ResetStep: "reset", dag.Drop: "drop",
	}
	move := fmt.Sprintf("%s:%d%s", verbs[e.Kind], e.Node, textIf(len(e.Members) > 0, e.Members))
	switch {
	case start != 0:
		move = fmt.Sprintf("%d>", start)
	case e.Kind == dag.Report:
		ends := map[dag.Outcome]string{dag.Succeeded: "+", dag.Failed: "-", dag.Skipped: "~", dag.Cancelled: "(cancelled)"}
		move = fmt.Sprintf("%d%s", e.Node, ends[e.Outcome])
	case e.Only || e.Outcome == dag.Skipped:
		move = fmt.Sprintf("%s:%d", map[dag.Kind]string{dag.Rerun: "o", dag.Dismiss: "k"}[e.Kind], e.Node)
	case e.Force || e.Downstream:
		move = strings.ToUpper(move)
	}
	s.moves = append(s.moves, move)
}

// explain adds the story to an error, unless that is nil.
func (s *story) explain(err error) error {
	if err == nil {
		return nil
	}
	var states []string
	for _, n := range s.sim.Nodes() {
		states = append(states, fmt.Sprintf("%d=%s%s", n.ID, dagtest.Letter(n), textIf(n.AwaitsUpstream, "<", s.sim.Blocker(n.ID))))
	}
	return fmt.Errorf("%w\n%s | %s | %s (cascade limit %d)", err, s.members(dag.Root), strings.Join(s.moves, " "),
		strings.Join(states, ","), s.sim.CascadeLimit)
}

func (s *story) members(batch dag.ID) string {
	var nodes []string
	for _, id := range s.sim.Members(batch) {
		if int(id) > len(s.graph.Nodes) {
			break // it was added later
		}
		def := &s.graph.Nodes[id-1]
		var parents []string
		for _, e := range s.sim.In(id) {
			parents = append(parents, fmt.Sprint(e.Parent, ":", textIf(e.On&dag.Succeeded != 0, "s"), textIf(e.On&dag.Failed != 0, "f"),
				textIf(e.On&dag.Cancelled != 0, "c"), textIf(e.On&dag.Skipped != 0, "k")))
		}
		nodes = append(nodes, fmt.Sprint(id, textIf(def.Tolerance != dag.Tolerance{}, "%", def.Tolerance),
			textIf(def.Open, "~"), textIf(def.Hold, "^"), textIf(def.Cleanup, "!"), textIf(def.Wait, "?"), textIf(def.Producer, "$"),
			textIf(def.Flow, "*"), textIf(def.FailFast, "&"), textIf(def.Concurrency > 0, "@", def.Concurrency), textIf(def.IsBatch, "(", s.members(id), ")"),
			textIf(len(parents) > 0, "<", textIf(def.Join > 0, def.Join, "/"), strings.Join(parents, ","))))
	}
	return strings.Join(nodes, " ")
}

func textIf(condition bool, parts ...any) string {
	if !condition {
		return ""
	}
	return fmt.Sprint(parts...)
}

package sdktest

import (
	"fmt"
	"maps"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

// jobsThatStartOver returns the jobs that a decision gives other inputs. was are the nodes before the decision.
func jobsThatStartOver(was []dag.Node, d dag.Decision) map[dag.ID]bool {
	jobs := map[dag.ID]bool{}
	for i := range d.Changes {
		if c := &d.Changes[i]; !c.Node.IsBatch && c.OtherInputs(&was[c.Node.ID]) {
			jobs[c.Node.ID] = true
		}
	}
	return jobs
}

// replacedNodes returns the nodes that are replaced if some jobs start over, with those that were replaced before.
func (r *Run) replacedNodes(startOver map[dag.ID]bool) (nodes []dag.ID) {
	isReplaced := map[dag.ID]bool{}
	for i, j := range r.jobs { // what a job adds comes after it
		if j.outdated || j.addedBy != 0 && (startOver[j.addedBy] || isReplaced[j.addedBy]) {
			isReplaced[dag.ID(i)] = true
			nodes = append(nodes, dag.ID(i))
		}
	}
	return nodes
}

// forgetInputs follows a rerun, or a retry with Downstream. Jobs that get other inputs forget their steps, and
// what they had added gives up its names and is skipped. was are the nodes before the retry.
func (r *Run) forgetInputs(was []dag.Node, d dag.Decision) error {
	startOver := jobsThatStartOver(was, d)
	for id := range startOver {
		clear(r.jobs[id].steps)
		keys := len(r.keys)
		maps.DeleteFunc(r.keys, func(key string, _ bool) bool { return strings.HasPrefix(key, fmt.Sprint(id, "/")) })
		r.jobs[id].earlier += int32(keys - len(r.keys))
	}
	replaced := r.replacedNodes(startOver)
	for _, id := range replaced {
		j := r.jobs[id]
		if !j.outdated && j.name != "" && was[id].Batch == was[j.addedBy].Batch {
			r.freeName(id)
		}
		j.outdated = true
	}
	_, err := r.apply(dag.Event{Kind: dag.Drop, Members: replaced})
	return err
}

// freeName renames a node, so that a new one can have its name.
func (r *Run) freeName(id dag.ID) {
	j, names := r.jobs[id], r.names[r.sim.Node(id).Batch]
	delete(names, j.name)
	j.name = fmt.Sprint(j.name, "~", int(id))
	names[j.name] = id
}

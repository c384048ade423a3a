package sdktest

import (
	"fmt"
	"maps"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

// forgetInputs follows a retry with Downstream. Jobs that get other inputs forget their steps, and
// what they had added gives up its names and is skipped. was are the nodes before the retry.
func (r *Run) forgetInputs(was []dag.Node, d dag.Decision) error {
	again := map[dag.ID]bool{}
	for i := range d.Changes {
		if c := &d.Changes[i]; !c.Node.IsBatch && c.OtherInputs(&was[c.Node.ID]) {
			again[c.Node.ID] = true
			clear(r.jobs[c.Node.ID].steps)
			keys := len(r.keys)
			maps.DeleteFunc(r.keys, func(key string, _ bool) bool { return strings.HasPrefix(key, fmt.Sprint(c.Node.ID, "/")) })
			r.jobs[c.Node.ID].earlier += int32(keys - len(r.keys))
		}
	}
	drop := dag.Event{Kind: dag.Drop}
	for i, j := range r.jobs { // what a job adds comes after it
		id := dag.ID(i)
		if j.addedBy != 0 && !j.outdated && (again[j.addedBy] || r.jobs[j.addedBy].outdated) {
			j.outdated = true
			if j.name != "" && was[id].Batch == was[j.addedBy].Batch {
				r.freeName(id)
			}
		}
		if j.outdated {
			drop.Members = append(drop.Members, id)
		}
	}
	_, err := r.apply(drop)
	return err
}

// freeName renames a node, so that a new one can have its name.
func (r *Run) freeName(id dag.ID) {
	j, names := r.jobs[id], r.names[r.sim.Node(id).Batch]
	delete(names, j.name)
	j.name = fmt.Sprint(j.name, "~", int(id))
	names[j.name] = id
}

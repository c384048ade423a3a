package workfile

import (
	"strings"

	"go.yaml.in/yaml/v3"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/target"
)

var targetKeys = []string{"id", "unique", "path"}

// target reads the value of ended, which names another run.
func (r *reader) target(n *yaml.Node) *heddlev1.Target {
	before := len(r.mistakes)
	t := &heddlev1.Target{}
	if n.Kind == yaml.ScalarNode {
		t.Id = r.withInputs(n, "ended")
	} else {
		at := r.fields(n, "ended", targetKeys)
		if (at["id"] == nil) == (at["unique"] == nil) {
			r.fault(n, "the \"ended\" key, which waits for another run, needs either \"id\" or \"unique\", as in ended: {unique: close-day}")
		}
		t.Id = r.withInputs(at["id"], "id")
		t.Unique = r.withInputs(at["unique"], "unique")
		t.Path = r.withInputs(at["path"], "path")
		r.checkNoZeroByte(at["unique"], "unique", t.Unique)
		r.checkNoZeroByte(at["path"], "path", t.Path)
	}
	if len(r.mistakes) == before {
		r.checkTarget(n, t)
	}
	return t
}

func (r *reader) checkTarget(n *yaml.Node, t *heddlev1.Target) {
	node, isID := target.ParseID(t.GetId())
	// When a file is read ahead of its job, an input that comes from a result has a stand-in such as [start.json.id].
	isUnfilled := r.byJob && strings.Contains(t.GetId(), "[")
	switch {
	case t.GetId() != "" && !isID && !isUnfilled:
		r.fault(n, "ended: %.200q is not a full run ID; for a unique key, such as the once key of another file, write ended: {unique: KEY}", t.GetId())
	case len(t.GetUnique()) > bounds.Text:
		r.fault(n, "ended: the unique key has %d bytes; the limit is %d", len(t.GetUnique()), bounds.Text)
	case t.GetPath() == "":
	case node.Node != 0:
		r.fault(n, "ended: the ID %s already identifies a job; remove either the job number from the ID, or the \"path\" key", t.GetId())
	case strings.Contains("/"+t.GetPath()+"/", "//"):
		r.fault(n, "ended: %q is not a path such as load/orders", t.GetPath())
	}
}

// checkWaitsForOwnRun refuses an entry that waits for the run that it is a part of.
func (r *reader) checkWaitsForOwnRun() {
	if r.file.Once == "" || r.byJob {
		return
	}
	for _, e := range r.file.Entries {
		if e.Wait.GetEnded().GetUnique() == r.file.Once {
			r.fault(e.at, `%s waits for %s, which is this file's own once key, so the run would wait for itself; `+
				`use the key of another run, or use "after" to wait for a job in this file`, e.Name, r.file.Once)
		}
	}
}

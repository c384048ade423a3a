package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// anew lists the jobs that begin a new life, by what they forget of the last one. Log lines
// and attempts stay: they say which attempt they belong to. Rows of done_jobs name their life.
type anew struct{ progress, failedSteps, steps, additions jobList }

// jobList is jobs as the arguments of a statement.
type jobList struct {
	ids   []uid.Workflow
	nodes []int32
}

func (l *jobList) add(id uid.Workflow, node dag.ID) {
	l.ids, l.nodes = append(l.ids, id), append(l.nodes, int32(node))
}

func (l *jobList) queue(w *work, sql string) {
	if len(l.ids) > 0 {
		w.queue(sql, l.ids, l.nodes)
	}
}

// add takes a job that was reset.
func (a *anew) add(id uid.Workflow, c *dag.Change, row *nodeRow, fresh bool) {
	n := &c.Node
	if n.Outcome == dag.Succeeded { // dismissed
		return
	}
	a.progress.add(id, n.ID)
	// It waits for its parents again, or has been released by them anew.
	otherInputs := row.was.Outcome == dag.Succeeded || row.was.Released && (!n.Released || c.Released)
	if otherInputs {
		a.additions.add(id, n.ID)
	}
	if otherInputs || fresh {
		a.steps.add(id, n.ID)
	} else {
		a.failedSteps.add(id, n.ID)
	}
}

func (a *anew) queue(w *work) {
	a.progress.queue(w, db.ForgetProgressSQL)
	a.failedSteps.queue(w, db.ForgetFailedStepsSQL)
	a.steps.queue(w, db.ForgetStepsSQL)
	a.additions.queue(w, db.ReplaceAdditionsSQL)
}

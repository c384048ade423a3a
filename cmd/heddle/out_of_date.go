package main

import (
	"cmp"
	"context"
	"path"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// outOfDateText names the continuations of a run that are out of date, and offers their rerun.
func (p *program) outOfDateText(ctx context.Context, e *dial.Engine, w *heddlev1.Workflow) string {
	const maxNamed = 5
	nodes := w.GetOutOfDate()
	if len(nodes) == 0 {
		return ""
	}
	batchPaths := map[int32]string{}
	for _, b := range w.GetBatches() {
		batchPaths[b.GetNode()] = b.GetPath()
	}
	names := mapped(nodes[:min(len(nodes), maxNamed)], func(number int32) string {
		if batchPath, isBatch := batchPaths[number]; isBatch {
			return cmp.Or(batchPath, decimal(number))
		}
		j, _ := getJob(ctx, e, node{w.GetId(), number}) // without it, the number will do
		return path.Join(batchPaths[j.GetBatch()], cmp.Or(j.GetName(), j.GetKind(), decimal(number)))
	})
	if len(nodes) > maxNamed {
		names = append(names, "and others")
	}
	return strings.Join(names, ", ") + " " + p.rerunOffer(w.GetId(), nodes)
}

// rerunOffer says why nodes of a run are out of date, and how to repeat them. The rerun is only offered, since they may have
// sent emails. One command names them all, because a node that is rerun alone may read the stale result of another.
func (p *program) rerunOffer(run string, outOfDate []int32) string {
	const maxListed = 100 // see Workflow.out_of_date
	if len(outOfDate) >= maxListed {
		return "(an upstream job ran again, and too many jobs are out of date to list; if they are safe to repeat, rerun those furthest upstream: " +
			p.commandLine("rerun", "workflow:"+p.shortID(run), "kind:KIND") + ")"
	}
	ids := mapped(outOfDate, func(number int32) string { return p.shortID(node{run, number}.String()) })
	command := p.commandLine(append([]string{"rerun"}, ids...)...)
	if len(ids) == 1 {
		return "(an upstream job ran again after this one; if this job is safe to repeat: " + command + ")"
	}
	return "(an upstream job ran again; if the run's out-of-date jobs are all safe to repeat, rerun them together: " + command + ")"
}

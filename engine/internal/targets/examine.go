package targets

import (
	"cmp"
	"context"
	"slices"

	"github.com/heddle-io/heddle/internal/uid"
)

// Examine ends those of the waits whose targets have ended, and watches the targets of the others. It decides without
// locks first, so that only the workflows of waits that end are locked.
func (w *Watcher) Examine(ctx context.Context, jobs []uid.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	w.examineMu.Lock()
	defer w.examineMu.Unlock()
	waits, err := w.readAfterImport(ctx, slices.Compact(slices.SortedFunc(slices.Values(jobs), compareJobs)))
	if err != nil {
		return err
	}
	decisions, err := Decide(ctx, w.read, waits)
	if err != nil {
		return err
	}
	var staying, ending []Decision
	for _, d := range decisions {
		if d.Outcome == 0 {
			staying = append(staying, d)
		} else {
			ending = append(ending, d)
		}
	}
	if err := w.writer.Update(ctx, staying); err != nil {
		return err
	}
	w.watchTargetsOf(staying)
	for len(ending) > 0 {
		part := firstPart(ending)
		ending = ending[len(part):]
		written, err := w.writer.Deliver(ctx, part)
		if err != nil {
			return err
		}
		w.watchTargetsOf(written) // a target may have been retried meanwhile
	}
	return nil
}

func compareJobs(a, b uid.Job) int {
	return cmp.Or(uid.Compare(a.Workflow, b.Workflow), cmp.Compare(a.Node, b.Node))
}

// readAfterImport reads waits. If a key leads to a run that has ended, it imports the inbox and reads again. A newer run
// with that key may have been committed there, and the wait would otherwise end before it.
func (w *Watcher) readAfterImport(ctx context.Context, jobs []uid.Job) ([]Wait, error) {
	waits, err := Read(ctx, w.read, jobs)
	mayFindOldRun := func(wait Wait) bool { return wait.isReleased() && wait.hasUnresolvedKey() && wait.Other.RunHasEnded }
	if err != nil || !slices.ContainsFunc(waits, mayFindOldRun) {
		return waits, err
	}
	w.writer.ImportInbox(ctx)
	return Read(ctx, w.read, jobs)
}

// firstPart returns as many of the decisions as one transaction may write.
func firstPart(ending []Decision) []Decision {
	bytes := 0
	for i := range ending {
		if i == partSize || bytes >= maxPartBytes {
			return ending[:i]
		}
		bytes += int(ending[i].Other.ResultSize) + len(ending[i].Error)
	}
	return ending
}

func (w *Watcher) watchTargetsOf(decisions []Decision) {
	for i := range decisions {
		d := &decisions[i]
		if d.Open && d.isReleased() && d.Other.mayStillEnd() && d.Target == d.Other.Anchor {
			w.addWatch(watch{d.Other.Live, d.address()})
		}
		if d.DueAt.Valid {
			w.noteDueTimes()
		}
	}
}

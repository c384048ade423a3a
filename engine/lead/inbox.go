package lead

import (
	"context"
	"errors"
	"time"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/unique"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	inboxLoop = "import of the inbox"
	// nodeTime is far more than it takes to write a node of a large graph.
	nodeTime = time.Millisecond
	// inboxSoon is the first pause after a notification. Each further one is twice as long.
	inboxSoon = 10 * time.Millisecond
)

// Import takes submissions that users wrote in their own transactions, and
// answers how many have left the inbox; none with the error of one that has to
// wait. One import runs at a time: who comes second finds the rows of the first
// one committed.
func (w *Leader) Import(ctx context.Context) (n int, err error) {
	w.importing.Lock()
	defer w.importing.Unlock()
	mark := w.node.Begin()
	nodes := 0
	done, err := w.store.Import(ctx, func(body []byte) (model.Submission, error) {
		sub, err := w.cfg.Limits.Decode(body)
		nodes += len(sub.Nodes)
		w.loops.allow(inboxLoop, time.Duration(nodes)*nodeTime) // it runs this import, or waits for it
		return sub, err
	}, inboxLimit)
	if err != nil {
		w.node.End(mark)
		return 0, err
	}
	w.submitted(mark, done)
	for i := range done {
		switch fault := done[i].Err; {
		case fault == nil:
			n++
		case store.Refused(fault):
			n++
			w.log.Error("submission from the inbox refused", "workflow", done[i].ID.String(), "error", fault)
		case err == nil:
			err = fault
		}
	}
	if n > 0 {
		err = nil // the others go on
	}
	return n, err
}

// importInbox imports after each notification, and now and then without one. Transactions
// that commit beside the one that notifies stay silent, so it looks again at growing pauses.
func (w *Leader) importInbox(ctx context.Context) {
	loop := w.begin(ctx, inboxLoop)
	for pause := InboxPoll; ; {
		var n int
		again, stop := loop.try(ctx, func() (err error) {
			n, err = w.Import(ctx)
			return err
		})
		if stop {
			return
		}
		pause = min(2*pause, InboxPoll)
		if w.wakes.notified.Swap(false) || n > 0 {
			pause = inboxSoon
		}
		if !again && n < inboxLimit && !pace.Wait(ctx, w.wakes.inbox, pause) {
			return
		}
	}
}

// listenInbox waits for notifications; its connection may break.
func (w *Leader) listenInbox(ctx context.Context) {
	pause := pace.NewBackoff(200*time.Millisecond, 10*time.Second)
	for {
		begin := time.Now()
		err := w.store.Listen(ctx, func() {
			w.wakes.notified.Store(true)
			pace.Wake(w.wakes.inbox)
		})
		if ctx.Err() != nil {
			return
		}
		if time.Since(begin) > time.Minute {
			pause.Reset()
		}
		if pause.Tries() == 0 {
			w.log.Warn("lost the connection that listens for submissions, opening another one", "error", err)
		}
		if !pause.Sleep(ctx.Done()) {
			return
		}
		pace.Wake(w.wakes.inbox) // what came meanwhile
	}
}

// ImportFor takes a workflow out of the inbox, if it lies there, before somebody
// is told that it does not exist. It may have been there a moment ago: who did
// not find it looks again.
func (w *Leader) ImportFor(ctx context.Context, id uid.Workflow) error {
	for {
		n, failed := w.Import(ctx)
		waits, err := w.store.Submitted(ctx, id)
		if err != nil || !waits {
			return err
		}
		if n == 0 && failed != nil {
			return failed
		}
	}
}

// FollowFilter makes the workflow of a filter the run that does its work, as calls about one workflow do. It reports
// whether the filter may find something now that it has not found before.
func (w *Leader) FollowFilter(ctx context.Context, f *heddlev1.JobFilter) (changed bool, err error) {
	id, err := wire.WorkflowID("filter.workflow_id", f.GetWorkflowId())
	if err != nil {
		return false, nil //nolint:nilerr // it has none, or whoever reads the filter says what is wrong
	}
	for {
		waits, err := w.store.Submitted(ctx, id)
		if waits {
			changed, err = true, w.ImportFor(ctx, id)
		}
		if err != nil {
			return false, err
		}
		var joined *model.JoinedError
		if !errors.As(w.store.Keys.RunOf(ctx, id), &joined) {
			return changed, nil
		}
		id, f.WorkflowId, changed = joined.Run, new(joined.Run.String()), true
	}
}

// catchUpTime bounds catchUp, in case submissions come faster than they are imported.
const catchUpTime = 5 * time.Second

// catchUp imports what has been committed, so that an operation finds it.
func (w *Leader) catchUp(ctx context.Context) {
	for until := time.Now().Add(catchUpTime); time.Now().Before(until); {
		// A submission that cannot be imported must not keep anybody from a repair. The loop of the inbox tells of it.
		if n, _ := w.Import(ctx); n < inboxLimit {
			return
		}
	}
}

// Find runs a read, and once more, behind the inbox, if it finds nothing.
func Find[T any](ctx context.Context, w *Leader, id uid.Workflow, read func() (T, error)) (T, error) {
	v, err := read()
	if !errors.Is(err, model.ErrNotFound) {
		return v, err
	}
	if err := w.ImportFor(ctx, id); err != nil {
		return v, err
	}
	v, err = read()
	if !errors.Is(err, model.ErrNotFound) {
		return v, err
	}
	switch other := w.store.Keys.RunOf(ctx, id); {
	case other == nil:
		return v, err
	case !errors.Is(other, unique.ErrMoved):
		return v, other
	}
	// The holder of its unique key ended behind the last look.
	if err := w.ImportFor(ctx, id); err != nil {
		return v, err
	}
	return read()
}

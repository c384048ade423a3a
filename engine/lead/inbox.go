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
	inboxLoopName = "import of the inbox"
	// importTimePerNode is far more than it takes to write a node of a large graph.
	importTimePerNode = time.Millisecond
	// firstInboxPause is the first pause after a notification. Each further one is twice as long.
	firstInboxPause = 10 * time.Millisecond
)

// Import takes submissions that users wrote in their own transactions, and
// answers how many have left the inbox; none with the error of one that has to
// wait. One import runs at a time: who comes second finds the rows of the first
// one committed.
func (l *Leader) Import(ctx context.Context) (n int, err error) {
	l.importMu.Lock()
	defer l.importMu.Unlock()
	mark := l.node.Begin()
	nodes := 0
	results, err := l.store.Import(ctx, func(body []byte) (model.Submission, error) {
		sub, err := l.cfg.Limits.Decode(body)
		nodes += len(sub.Nodes)
		l.loops.recordProgress(inboxLoopName, time.Duration(nodes)*importTimePerNode) // it runs this import, or waits for it
		return sub, err
	}, importBatchSize)
	if err != nil {
		l.node.End(mark)
		return 0, err
	}
	l.afterSubmit(mark, results)
	for i := range results {
		switch fault := results[i].Err; {
		case fault == nil:
			n++
		case store.Refused(fault):
			n++
			l.log.Error("submission from the inbox refused", "workflow", results[i].ID.String(), "error", fault)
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
func (l *Leader) importInbox(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, inboxLoopName)
	for pause := InboxPoll; ; {
		var n int
		failed, stop := loop.try(ctx, func() (err error) {
			n, err = l.Import(ctx)
			return err
		})
		if stop {
			return
		}
		pause = min(2*pause, InboxPoll)
		if l.wakes.inboxNotified.Swap(false) || n > 0 {
			pause = firstInboxPause
		}
		if !failed && n < importBatchSize && !pace.Wait(ctx, l.wakes.inbox, pause) {
			return
		}
	}
}

// listenInbox waits for notifications; its connection may break.
func (l *Leader) listenInbox(ctx context.Context) {
	pause := pace.NewBackoff(200*time.Millisecond, 10*time.Second)
	for {
		begin := time.Now()
		err := l.store.Listen(ctx, func() {
			l.wakes.inboxNotified.Store(true)
			pace.Wake(l.wakes.inbox)
		})
		if ctx.Err() != nil {
			return
		}
		if time.Since(begin) > time.Minute {
			pause.Reset()
		}
		if pause.Tries() == 0 {
			l.log.Warn("lost the connection that listens for submissions, opening another one", "error", err)
		}
		if !pause.Sleep(ctx.Done()) {
			return
		}
		pace.Wake(l.wakes.inbox) // what came meanwhile
	}
}

// ImportFor takes a workflow out of the inbox, if it lies there, before somebody
// is told that it does not exist. It may have been there a moment ago: who did
// not find it looks again.
func (l *Leader) ImportFor(ctx context.Context, id uid.Workflow) error {
	for {
		n, importErr := l.Import(ctx)
		isInInbox, err := l.store.Submitted(ctx, id)
		if err != nil || !isInInbox {
			return err
		}
		if n == 0 && importErr != nil {
			return importErr
		}
	}
}

// FollowFilter makes the workflow of a filter the run that does its work, as calls about one workflow do. It reports
// whether the filter may find something now that it has not found before.
func (l *Leader) FollowFilter(ctx context.Context, f *heddlev1.JobFilter) (changed bool, err error) {
	id, err := wire.WorkflowID("filter.workflow_id", f.GetWorkflowId())
	if err != nil {
		return false, nil //nolint:nilerr // it has none, or whoever reads the filter says what is wrong
	}
	for {
		isInInbox, err := l.store.Submitted(ctx, id)
		if isInInbox {
			changed, err = true, l.ImportFor(ctx, id)
		}
		if err != nil {
			return false, err
		}
		var joined *model.JoinedError
		if !errors.As(l.store.Keys.RunOf(ctx, id), &joined) {
			return changed, nil
		}
		id, f.WorkflowId, changed = joined.Run, new(joined.Run.String()), true
	}
}

// drainInboxTimeout bounds catchUp, in case submissions come faster than they are imported.
const drainInboxTimeout = 5 * time.Second

// drainInbox imports what has been committed, so that an operation finds it.
func (l *Leader) drainInbox(ctx context.Context) {
	for until := time.Now().Add(drainInboxTimeout); time.Now().Before(until); {
		// A submission that cannot be imported must not keep anybody from a repair. The loop of the inbox tells of it.
		if n, _ := l.Import(ctx); n < importBatchSize {
			return
		}
	}
}

// Find runs a read, and once more, behind the inbox, if it finds nothing.
func Find[T any](ctx context.Context, l *Leader, id uid.Workflow, read func() (T, error)) (T, error) {
	v, err := read()
	if !errors.Is(err, model.ErrNotFound) {
		return v, err
	}
	if err := l.ImportFor(ctx, id); err != nil {
		return v, err
	}
	v, err = read()
	if !errors.Is(err, model.ErrNotFound) {
		return v, err
	}
	switch keyErr := l.store.Keys.RunOf(ctx, id); {
	case keyErr == nil:
		return v, err
	case !errors.Is(keyErr, unique.ErrMoved):
		return v, keyErr
	}
	// The holder of its unique key ended behind the last look.
	if err := l.ImportFor(ctx, id); err != nil {
		return v, err
	}
	return read()
}

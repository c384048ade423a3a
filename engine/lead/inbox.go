package lead

import (
	"context"
	"errors"
	"time"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	inboxLoopName = "import of the inbox"
	// importTimePerNode is far more than it takes to write a node of a large graph.
	importTimePerNode = time.Millisecond
	// firstInboxPause is the first pause after a notification. Each further one is twice as long.
	firstInboxPause = 10 * time.Millisecond
)

// Import creates the workflows of up to importBatchSize submissions in the inbox, and returns how many have left it,
// including refused ones. It returns the error of a submission that has to stay only if none has left.
//
// One import runs at a time. So when Import returns, the workflows that an earlier call was importing are committed
// too.
func (l *Leader) Import(ctx context.Context) (n int, err error) {
	l.importMu.Lock()
	defer l.importMu.Unlock()
	mark := l.node.Begin()
	nodes := 0
	results, err := l.store.Import(ctx, func(body []byte) (model.Submission, error) {
		sub, err := l.cfg.Limits.Decode(body)
		nodes += len(sub.Nodes)
		// A large import must not make the inbox's loop look stuck. That loop either runs it, or waits for importMu.
		l.loops.recordProgress(inboxLoopName, time.Duration(nodes)*importTimePerNode)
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
		err = nil // the submission that has failed must not delay the others
	}
	return n, err
}

// importInbox imports after each notification, and every InboxPoll without one. Of the transactions that submit at
// the same time, only one notifies, and the others may commit after it. So importInbox reads the inbox several more
// times after a notification, with growing pauses.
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
		pace.Wake(l.wakes.outbox) // transactions that post send the same notification
		pause = min(2*pause, InboxPoll)
		if l.wakes.inboxNotified.Swap(false) || n > 0 {
			pause = firstInboxPause
		}
		if !failed && n < importBatchSize && !pace.Wait(ctx, l.wakes.inbox, pause) {
			return
		}
	}
}

// listenInbox wakes importInbox for each notification from Postgres. It connects again if its connection breaks.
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
		pace.Wake(l.wakes.inbox) // notifications may have been missed meanwhile
	}
}

// ImportFor imports until a workflow is no longer in the inbox. Call it before you tell somebody that the workflow
// does not exist. Then read again in any case, since another import may have just created it.
func (l *Leader) ImportFor(ctx context.Context, id uid.Workflow) error {
	for {
		n, importErr := l.Import(ctx)
		isInInbox, err := l.store.IsInInbox(ctx, id)
		if err != nil || !isInInbox {
			return err
		}
		if n == 0 && importErr != nil {
			return importErr
		}
	}
}

// FollowFilter prepares a filter that names a workflow, as Find does for a read. It imports the workflow if that is
// still in the inbox. If the submission has joined another run through its unique key, it puts that run into f. It
// reports whether the filter may now find more than before.
func (l *Leader) FollowFilter(ctx context.Context, f *heddlev1.JobFilter) (changed bool, err error) {
	id, err := wire.WorkflowID("filter.workflow_id", f.GetWorkflowId())
	if err != nil {
		return false, nil //nolint:nilerr // the filter names no workflow, or whoever reads it reports the invalid id
	}
	for {
		isInInbox, err := l.store.IsInInbox(ctx, id)
		if isInInbox {
			changed = true
			err = l.ImportFor(ctx, id)
		}
		if err != nil {
			return false, err
		}
		var joined *model.JoinedError
		if !errors.As(l.store.Keys.ExplainMissingRun(ctx, id), &joined) {
			return changed, nil
		}
		id = joined.Run
		f.WorkflowId = new(id.String())
		changed = true
	}
}

// drainInboxTimeout bounds drainInbox, in case submissions come faster than they are imported.
const drainInboxTimeout = 5 * time.Second

// drainInbox imports all submissions in the inbox, so that an operation that starts next finds their jobs.
func (l *Leader) drainInbox(ctx context.Context) {
	for until := time.Now().Add(drainInboxTimeout); time.Now().Before(until); {
		// A submission that cannot be imported must not prevent the operation. importInbox logs the error.
		if n, _ := l.Import(ctx); n < importBatchSize {
			return
		}
	}
}

// Find calls read. If that does not find the workflow id, Find imports it from the inbox and calls read again. If
// the submission has joined another run, or waits for the holder of its unique key, the error says so.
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
	switch keyErr := l.store.Keys.ExplainMissingRun(ctx, id); {
	case keyErr == nil:
		return v, err
	case !errors.Is(keyErr, unique.ErrMoved):
		return v, keyErr
	}
	// The holder of its unique key has ended since the last read, so the workflow may be in the inbox now.
	if err := l.ImportFor(ctx, id); err != nil {
		return v, err
	}
	return read()
}

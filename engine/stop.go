package engine

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// stopTimeout is the longest that Stop waits for calls and reports, even if its context lasts longer.
	stopTimeout = 30 * time.Second
	// handOverTimeout bounds how long a stop waits for another leader.
	handOverTimeout = 5 * time.Second
)

// Stop stops the engine. It ends long-running calls, writes pending job reports, closes the scheduler's log and
// leaves no goroutines running. Workers keep their jobs until the next start. Stop also aborts a Start in progress.
// Further calls do nothing.
//
// If ctx is done first, Stop abandons the pending calls and reports, and returns an error that counts them. Those
// calls get up to half a second to send their errors. Workers resend the abandoned reports.
// A COMMIT that was in progress may or may not have succeeded.
func (e *Engine) Stop(ctx context.Context) error {
	if e.state.Swap(stateStopped) == stateStopped {
		return nil
	}
	e.abortStart()
	e.startMu.Lock()
	defer e.startMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if e.pg != nil {
		// When the time is over, the connections to Postgres are cut, even during a COMMIT.
		defer context.AfterFunc(ctx, e.pg.Cut)()
	}
	var errs []error
	var abandonedReports int
	e.handOver(ctx)
	abandonedCalls := e.server.drain(ctx)
	if e.completer != nil {
		abandonedReports = e.completer.Stop(ctx)
	}
	if e.steps != nil {
		e.steps.Wait()
	}
	if e.logs != nil {
		e.logs.Wait()
	}
	if e.seat != nil {
		errs = append(errs, e.seat.Close(ctx))
	}
	if e.node != nil {
		errs = append(errs, e.node.Stop(ctx))
	}
	e.server.close(ctx)
	if e.cluster != nil {
		e.cluster.Close()
	}
	e.closeAudit(ctx)
	e.stopBackground()
	e.background.Wait()
	if e.pages != nil {
		e.pages.Wait()
	}
	if e.pg != nil {
		e.database.close()
	}
	if ctx.Err() != nil && abandonedCalls+abandonedReports > 0 {
		errs = append(errs, fmt.Errorf("%d calls and %d finished attempts were abandoned, and may or may not have been recorded: %w", abandonedCalls, abandonedReports, ctx.Err()))
	}
	if e.dataDirLock != nil {
		errs = append(errs, e.dataDirLock.release())
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("engine: stop: %w", err)
	}
	e.log.Info("engine stopped")
	return nil
}

// handOver gives the leadership to another node, if this one leads and there is another. It is the first step of a
// stop, so that the cluster does not pause during the others.
func (e *Engine) handOver(ctx context.Context) {
	if e.seat != nil {
		e.leaveSeat(ctx)
		return
	}
	if e.node == nil || !e.node.Ready() || len(e.node.Status().Members) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if leader, err := e.node.Transfer(ctx, ""); err != nil {
		e.log.Warn("leadership not handed over", "error", err)
	} else {
		e.log.Info("leadership handed over", "leader", leader)
	}
}

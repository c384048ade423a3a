package lead

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/retry"
)

const (
	// mailWorkersPace is how often the leader looks which workers send mails. A look does no I/O.
	mailWorkersPace = 500 * time.Millisecond
	// heldMailsPage is how many mails one transaction makes due.
	heldMailsPage = 500
)

// watchMailWorkers ends the wait of mails that are held back when a worker for mails starts, or leaves others behind.
// Its settings may have been the cause, and its token does not let it open a resource. If the trouble lasts, the
// next mail finds that out.
func (w *Leader) watchMailWorkers(ctx context.Context) {
	loop := w.loop("release of held mails")
	known := map[uint64]time.Time{}
	for pace.Wait(ctx, nil, mailWorkersPace) {
		present := w.mailWorkers()
		if changed := lastChange(known, present, time.UnixMicro(w.cfg.Now())); !changed.IsZero() {
			again, stop := loop.try(ctx, func() error { return w.releaseMails(ctx, changed, loop.progress) })
			if stop {
				return
			}
			if again {
				continue
			}
		}
		known = present
	}
}

// mailWorkers returns the sessions that take mails, with the times at which they were opened.
func (w *Leader) mailWorkers() map[uint64]time.Time {
	opened := map[uint64]time.Time{}
	for _, s := range w.node.Sessions() {
		if !s.Closing && slices.Contains(s.Kinds, retry.MailKind) {
			opened[s.ID] = time.UnixMicro(s.OpenedAt)
		}
	}
	return opened
}

// lastChange returns when a worker last joined or left, or zero if none did or none is left.
func lastChange(known, present map[uint64]time.Time, now time.Time) (changed time.Time) {
	for session := range known {
		if _, stays := present[session]; !stays && len(present) > 0 {
			return now
		}
	}
	for session, opened := range present {
		if _, isKnown := known[session]; !isKnown && opened.After(changed) {
			changed = opened
		}
	}
	return changed
}

// releaseMails opens the resources that workers for mails have closed before a time, and makes the mails due that
// they have put off.
func (w *Leader) releaseMails(ctx context.Context, before time.Time, progress func()) error {
	closings, err := w.views.Closings(ctx)
	if err != nil {
		return err
	}
	for _, c := range closings {
		// The job that has closed it may be gone, and its error with it.
		isWorkers := !c.ByPerson && (c.Refusal == "" || strings.Contains(c.Refusal, retry.MailsHeld))
		if !isWorkers || !strings.HasPrefix(c.Resource, retry.MailKind+"/") || !c.Since.Before(before) {
			continue
		}
		if err := w.Limits().Open(ctx, c.Resource); err != nil && !errors.Is(err, model.ErrNotFound) {
			return err
		}
		w.log.Info("resource opened, because the workers for mails have changed", "resource", c.Resource)
	}
	for {
		jobs, err := w.views.HeldMails(ctx, before, heldMailsPage)
		if err != nil || len(jobs) == 0 {
			return err
		}
		made, err := w.makeDue(ctx, jobs)
		if err != nil || made == 0 {
			return err
		}
		progress()
	}
}

// makeDue makes scheduled jobs due, and returns how many were not due yet.
func (w *Leader) makeDue(ctx context.Context, jobs []model.OperationJob) (int, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTime)
	defer cancel()
	reign, leading := w.cfg.Reign()
	if !leading {
		return 0, api.ErrNotLeader
	}
	h := w.holdJobs(ctx, jobs)
	defer h.release()
	if h.err != nil {
		return 0, h.err
	}
	step := &store.OperationStep{Leased: h.leased}
	for _, j := range jobs {
		step.Jobs = append(step.Jobs, j.ID)
	}
	mark := w.node.Begin()
	eff, err := w.store.MakeDue(ctx, reign, step)
	made := len(eff.Gone)
	w.settle(mark, &eff, err)
	return made, w.commandError(reign, err)
}

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/readyworker"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/placeholder"
)

// acts reports whether jobs of a kind do something outside the engine. Waits, templates and jobs that read a file do not.
func acts(kind string) bool {
	return kind != placeholder.Kind && kind != placeholder.RunKind && !strings.HasPrefix(kind, "heddle.")
}

// hasBegun reports whether a job acts, and has had an attempt that counts or is having one.
func hasBegun(job *heddlev1.Job) bool {
	isRunning := job.GetState() == heddlev1.State_STATE_RUNNING
	return acts(job.GetKind()) && (isRunning || job.GetAttempt() > 0 || job.GetStartedAt() != nil || job.GetUndone() || job.GetDismissed())
}

// isCurrent reports whether a run is going on with what the files say, so that a new one would be the same.
func isCurrent(run *account.Run, c *changes) bool {
	return !c.differ() && len(c.unknown) == 0 && !hasEnded(run.Workflow.GetState()) && !run.Workflow.GetPaused()
}

func (r *fileRun) cannotReplace(run *account.Run, begun string) error {
	list := ""
	if lists := r.file.Lists(); len(lists) == 1 {
		list = lists[0].Name
	} else if len(lists) > 1 {
		list = "ENTRY"
	}
	return fmt.Errorf("the run has begun its work (%s), so --replace cannot replace it; to use the new files for the rest, %s", begun, r.wayToNewLetter(run, list))
}

// wayToNewLetter says how a new run can do what a run has not done. list is the path of an entry with rows, if there is one.
func (p *program) wayToNewLetter(run *account.Run, list string) string {
	id, first := p.short(run.ID), ""
	if !hasEnded(run.Workflow.GetState()) {
		first = "use " + p.command("cancel", id) + ", "
	}
	if list == "" {
		return first + "remove the entries that are done, and change once"
	}
	return fmt.Sprintf("%ssave %s > rest.csv, write file: rest.csv and where: {heddle_status: {not: succeeded}} into each, and change once", first, p.command("export", id+"/"+list))
}

// wantsReplace reports whether the run is to be replaced. If so, the lists have been read and checked.
func (r *fileRun) wantsReplace(ctx context.Context, run *account.Run, c *changes) (bool, error) {
	mayDiffer := c.differ() || len(c.unknown) > 0
	switch {
	case r.replace && c.begun != "" && mayDiffer:
		return false, r.cannotReplace(run, c.begun)
	case c.begun != "", isCurrent(run, c):
		return false, nil
	case r.replace:
		return true, r.checkReplacement(ctx, run)
	case !r.asks || !c.differ():
		return false, nil
	}
	if err := r.checkReplacement(ctx, run); err != nil {
		r.tell("the files cannot replace the run: %v", err)
		c.wasRefused = true
		return false, ctx.Err()
	}
	r.in = bufio.NewReader(r.in) // later questions get what is typed ahead
	r.tell("the run has sent nothing; a new one asks its questions again, and begins its sleeps and its waits for signals anew")
	noYes := r.confirm(false, "Replace the run by one from the files as they are now?")
	return noYes == nil, ctx.Err()
}

// checkReplacement finds all that would stop the new run, as far as that can be known before it is submitted.
func (r *fileRun) checkReplacement(ctx context.Context, run *account.Run) error {
	if err := r.readRows(ctx); err != nil {
		return err
	}
	graph, err := r.file.Graph()
	if err != nil {
		return usageError{err}
	}
	most := bounds.DefaultEngine().MaxBody // the engine does not say what it takes
	if r.engine.CodecKeys != "" {
		most = readyworker.MaxBytesToEncrypt(most)
	}
	if size := graph.LargestArgs(); size > most {
		return usage("a job would have %s bytes of arguments, with its files, and engines take %s by default; make it smaller or, if yours takes more, cancel and delete the run by hand",
			number(size), number(most))
	}
	if err := r.checkReaders(ctx, r.e, r.file); err != nil {
		return err
	}
	if _, _, err := r.missingLimits(ctx, r.e, r.file.AllLimits()); err != nil {
		return err
	}
	return r.mayForget(ctx, run)
}

// replaceRun deletes a run that has sent nothing, and submits the file. The old run holds the key until it is
// deleted, so there are never two. After a crash it is paused, cancelled or gone, and the same command continues.
func (r *fileRun) replaceRun(ctx context.Context, run *account.Run) (id string, err error) {
	if err := r.createLimits(ctx, r.e, r.file.AllLimits()); err != nil {
		return "", err
	}
	// Another command may have deleted the run. Then both submit, and the second joins the first.
	if err := r.remove(ctx, run); err != nil && connect.CodeOf(err) != connect.CodeNotFound {
		return "", err
	}
	r.tell("%sdeleted the run %s, which had sent nothing", r.on(), r.short(run.ID))
	id, err = r.submit(ctx)
	if err != nil {
		return "", fmt.Errorf("%w\nthe old run is deleted; run the file again", err)
	}
	return id, nil
}

func (r *fileRun) remove(ctx context.Context, run *account.Run) error {
	if err := run.Load(ctx); err != nil {
		return err
	}
	if !hasEnded(run.Workflow.GetState()) {
		if err := r.cancelIfUnsent(ctx, run); err != nil {
			return err
		}
	}
	// Somebody may have resumed the run, or left a person out, since the last look.
	if err := r.mayForget(ctx, run); err != nil {
		return fmt.Errorf("%w\nthe run has ended; to continue it instead: %s", err, r.command("retry", r.short(run.ID)))
	}
	return r.patiently(ctx, func(bool) error {
		_, err := r.e.Workflows.Delete(ctx, connect.NewRequest(&heddlev1.DeleteRequest{WorkflowId: run.ID}))
		return err
	})
}

// cancelIfUnsent ends a run, unless it has begun its work. It pauses the run before it looks, so that no approval
// and no sleep that ends can start a job between the look and the cancel.
func (r *fileRun) cancelIfUnsent(ctx context.Context, run *account.Run) error {
	wasPaused := run.Workflow.GetPaused()
	err := r.unlessEnded(ctx, func() error {
		_, err := r.e.Workflows.Pause(ctx, connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: run.ID}))
		return err
	})
	if err != nil {
		return err
	}
	if obstacle := r.mayForget(ctx, run); obstacle != nil {
		if wasPaused {
			return obstacle
		}
		return errors.Join(obstacle, r.unlessEnded(ctx, func() error {
			_, err := r.e.Workflows.Resume(ctx, connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: run.ID}))
			return err
		}))
	}
	err = r.unlessEnded(ctx, func() error {
		_, err := r.e.Workflows.Cancel(ctx, connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: run.ID, Note: "to be replaced by heddle run"}))
		return err
	})
	for ended := false; !ended && err == nil; {
		err = r.patiently(ctx, func(bool) error {
			res, err := r.e.Workflows.Wait(ctx, connect.NewRequest(&heddlev1.WaitRequest{WorkflowId: run.ID}))
			ended = err == nil && res.Msg.GetEnded()
			return err
		})
	}
	return err
}

// unlessEnded gives a command that the engine refuses for a run that has ended.
func (r *fileRun) unlessEnded(ctx context.Context, command func() error) error {
	err := r.patiently(ctx, func(bool) error { return command() })
	if connect.CodeOf(err) == connect.CodeFailedPrecondition {
		return nil
	}
	return err
}

// mayForget says why a run must not be deleted for the sake of the files, whose rows have been read.
func (r *fileRun) mayForget(ctx context.Context, run *account.Run) error {
	if err := run.Load(ctx); err != nil {
		return err
	}
	err := run.Each(ctx, false, func(l account.Line) error {
		if l.Job != nil && hasBegun(l.Job) {
			return r.cannotReplace(run, jobInWords(l.Job))
		}
		return nil
	})
	if err != nil {
		return err
	}
	remembered, err := r.rememberedKeys(ctx, run, nil)
	if err != nil {
		return err
	}
	if len(remembered) > 0 {
		return fmt.Errorf("heddle leave-out has taken people out of the run, and a new run would mail them; add them to except, and then cancel the run and use %s", r.command("delete", r.short(run.ID)))
	}
	return r.noInterruptedAttempt(ctx, run)
}

func jobInWords(job *heddlev1.Job) string { return job.GetKind() + " " + job.GetName() }

// eventPages bounds the search for attempts. Only a cancel or a no gives a run that has sent nothing more events.
const eventPages = 20

// noInterruptedAttempt looks for attempts that do not count, such as those that a worker gave back when it stopped.
// Only the events of a run have them.
func (r *fileRun) noInterruptedAttempt(ctx context.Context, run *account.Run) error {
	req := &heddlev1.EventsRequest{WorkflowId: run.ID, PageSize: 500}
	for range eventPages {
		var page *connect.Response[heddlev1.EventsResponse]
		err := r.patiently(ctx, func(bool) (err error) {
			page, err = run.Workflows.Events(ctx, connect.NewRequest(req))
			return err
		})
		if err != nil {
			return err
		}
		for _, event := range page.Msg.GetEvents() {
			if event.GetWhat() == "attempt" && acts(event.GetKind()) {
				return r.cannotReplace(run, event.GetKind()+" "+event.GetName())
			}
		}
		req.PageToken = page.Msg.GetNextPageToken()
		if req.GetPageToken() == "" {
			break
		}
	}
	return nil
}

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/readyworker"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/report"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/english"
)

// hasSideEffects reports whether jobs of a kind do something outside the engine. Waits, templates and jobs that read a file do not.
func hasSideEffects(kind string) bool {
	return kind != placeholder.Kind && kind != placeholder.RunKind && !strings.HasPrefix(kind, "heddle.")
}

// hasBegun reports whether a job with side effects is running, or has had an attempt that counts.
func hasBegun(job *heddlev1.Job) bool {
	isRunning := job.GetState() == heddlev1.State_STATE_RUNNING
	return hasSideEffects(job.GetKind()) && (isRunning || job.GetAttempt() > 0 || job.GetStartedAt() != nil || job.GetUndone() || job.GetDismissed())
}

// isOpenAndUpToDate reports whether a run is going on with what the files say, so that a new one would be the same.
func isOpenAndUpToDate(run *report.Run, c *fileDiff) bool {
	return !c.hasDifferences() && len(c.uncompared) == 0 && !hasEnded(run.Workflow.GetState()) && !run.Workflow.GetPaused()
}

// newRunAdvice says how a new run can do what a run has not done. The steps depend on the file, so they are in the manual.
const newRunAdvice = `start a new run for the remaining rows; to email nobody twice, follow "A new run for the remaining rows" in docs/files.md`

func cannotReplaceError(begunJob string) error {
	return fmt.Errorf("the run has already started (%s), so --replace cannot replace it; to use the new files, %s", begunJob, newRunAdvice)
}

// correctionAdvice says how the unsent rows of an open run get the templates of the files.
func (p *program) correctionAdvice(run *report.Run) string {
	id := p.shortID(run.ID)
	steps := "run the file with --replace, and then use " + p.commandLine("resume", id)
	if !run.Workflow.GetPaused() {
		steps = "use " + p.commandLine("pause", id) + ", " + steps
	}
	return "to give the unsent rows the new templates, " + steps
}

// wantsReplace reports whether the run is to be replaced. If so, the lists have been read and checked.
func (r *fileRun) wantsReplace(ctx context.Context, run *report.Run, c *fileDiff) (bool, error) {
	mayDiffer := c.hasDifferences() || len(c.uncompared) > 0
	switch {
	case r.replace && c.begunJob != "" && c.needsOnlyCorrection(run):
		return false, fmt.Errorf("the run has already started (%s), and is not paused; %s", c.begunJob, r.correctionAdvice(run))
	case r.replace && c.begunJob != "" && mayDiffer:
		return false, cannotReplaceError(c.begunJob)
	case c.begunJob != "", isOpenAndUpToDate(run, c):
		return false, nil
	case r.replace:
		return true, r.checkReplacement(ctx, run)
	case !r.canAsk || !c.hasDifferences():
		return false, nil
	}
	if err := r.checkReplacement(ctx, run); err != nil {
		r.sayf("cannot replace the run with the current files: %v", err)
		c.replaceWasRefused = true
		return false, ctx.Err()
	}
	r.in = bufio.NewReader(r.in) // later questions get what is typed ahead
	r.sayf("the run has sent nothing, so it can be replaced; the new run would ask for its approvals again, and restart its sleeps and signal waits")
	declined := r.confirm(false, "Replace the run with a new run from the current files?")
	return declined == nil, ctx.Err()
}

// checkReplacement finds all that would stop the new run, as far as that can be known before it is submitted.
func (r *fileRun) checkReplacement(ctx context.Context, run *report.Run) error {
	if err := r.readRows(ctx); err != nil {
		return err
	}
	graph, err := r.file.Graph()
	if err != nil {
		return usageError{err}
	}
	maxBytes := bounds.DefaultEngine().MaxBody // the engine does not say what it takes
	if r.engine.CodecKeys != "" {
		maxBytes = readyworker.MaxBytesToEncrypt(maxBytes)
	}
	if size := graph.LargestArgs(); size > maxBytes {
		return usageErrorf("a job's arguments would be %s bytes including its files, but the engine's default limit is %s; "+
			"make the job smaller or, if your engine allows more, cancel and delete the run manually",
			english.Number(size), english.Number(maxBytes))
	}
	if err := r.checkReaders(ctx, r.e, r.file); err != nil {
		return err
	}
	if _, _, err := r.missingLimits(ctx, r.e, r.file.AllLimits()); err != nil {
		return err
	}
	return r.checkDeletable(ctx, run)
}

// replaceRun deletes a run that has sent nothing, and submits the file. The old run holds the key until it is
// deleted, so there are never two. After a crash it is paused, cancelled or gone, and the same command continues.
func (r *fileRun) replaceRun(ctx context.Context, run *report.Run) (id string, err error) {
	if err := r.createLimits(ctx, r.e, r.file.AllLimits()); err != nil {
		return "", err
	}
	// Another command may have deleted the run. Then both submit, and the second joins the first.
	if err := r.deleteUnsent(ctx, run); err != nil && connect.CodeOf(err) != connect.CodeNotFound {
		return "", err
	}
	r.sayf("%sdeleted the run %s, which had sent nothing", r.enginePrefix(), r.shortID(run.ID))
	id, err = r.submit(ctx)
	if err != nil {
		return "", fmt.Errorf("%w\nthe old run was deleted; run the file again", err)
	}
	return id, nil
}

func (r *fileRun) deleteUnsent(ctx context.Context, run *report.Run) error {
	if err := run.Load(ctx); err != nil {
		return err
	}
	if !hasEnded(run.Workflow.GetState()) {
		if err := r.cancelIfUnsent(ctx, run); err != nil {
			return err
		}
	}
	// Somebody may have resumed the run, or left a person out, since the last check.
	if err := r.checkDeletable(ctx, run); err != nil {
		return fmt.Errorf("%w\nthe run has finished; to continue it instead: %s", err, r.retryOffer(ctx, r.e, node{run.ID, wholeRun}))
	}
	return r.repeatUntilAnswered(ctx, func(bool) error {
		_, err := r.e.Workflows.Delete(ctx, connect.NewRequest(&heddlev1.DeleteRequest{WorkflowId: run.ID}))
		return err
	})
}

// cancelIfUnsent cancels a run, unless it has begun its work. It pauses the run first, so that no approval and no end of a
// sleep can start a job between the check and the cancel.
func (r *fileRun) cancelIfUnsent(ctx context.Context, run *report.Run) error {
	wasPaused := run.Workflow.GetPaused()
	err := r.sendUnlessEnded(ctx, func() error {
		_, err := r.e.Workflows.Pause(ctx, connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: run.ID}))
		return err
	})
	if err != nil {
		return err
	}
	if obstacle := r.checkDeletable(ctx, run); obstacle != nil {
		if wasPaused {
			return obstacle
		}
		return errors.Join(obstacle, r.sendUnlessEnded(ctx, func() error {
			_, err := r.e.Workflows.Resume(ctx, connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: run.ID}))
			return err
		}))
	}
	err = r.sendUnlessEnded(ctx, func() error {
		_, err := r.e.Workflows.Cancel(ctx, connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: run.ID, Note: "to be replaced by heddle run"}))
		return err
	})
	for ended := false; !ended && err == nil; {
		err = r.repeatUntilAnswered(ctx, func(bool) error {
			res, err := r.e.Workflows.Wait(ctx, connect.NewRequest(&heddlev1.WaitRequest{WorkflowId: run.ID}))
			ended = err == nil && res.Msg.GetEnded()
			return err
		})
	}
	return err
}

// sendUnlessEnded sends a command, and ignores the refusal that the engine gives if the run has ended.
func (r *fileRun) sendUnlessEnded(ctx context.Context, command func() error) error {
	err := r.repeatUntilAnswered(ctx, func(bool) error { return command() })
	if connect.CodeOf(err) == connect.CodeFailedPrecondition {
		return nil
	}
	return err
}

// checkDeletable returns an error if the run has begun its work or leaves people out, since a new run would forget that.
func (r *fileRun) checkDeletable(ctx context.Context, run *report.Run) error {
	if err := run.Load(ctx); err != nil {
		return err
	}
	err := run.Each(ctx, false, func(l report.Line) error {
		if l.Job != nil && hasBegun(l.Job) {
			return cannotReplaceError(kindAndName(l.Job))
		}
		return nil
	})
	if err != nil {
		return err
	}
	hasExclusions, err := run.HasKey(ctx, nil)
	if err != nil {
		return err
	}
	if hasExclusions {
		return fmt.Errorf("recipients were excluded from this run with heddle leave-out, and a new run would email them; "+
			"add them to the suppression list (`except`), then cancel the run and use %s", r.commandLine("delete", r.shortID(run.ID)))
	}
	return r.checkNoInterruptedAttempt(ctx, run)
}

func kindAndName(job *heddlev1.Job) string { return job.GetKind() + " " + job.GetName() }

// maxEventPages bounds the search for attempts. Only a cancel or a no gives a run that has sent nothing more events.
const maxEventPages = 20

// checkNoInterruptedAttempt looks for attempts that do not count, such as those that a worker gave back when it stopped.
// Only the events of a run have them.
func (r *fileRun) checkNoInterruptedAttempt(ctx context.Context, run *report.Run) error {
	req := &heddlev1.EventsRequest{WorkflowId: run.ID, PageSize: 500}
	for range maxEventPages {
		var page *connect.Response[heddlev1.EventsResponse]
		err := r.repeatUntilAnswered(ctx, func(bool) (err error) {
			page, err = run.Workflows.Events(ctx, connect.NewRequest(req))
			return err
		})
		if err != nil {
			return err
		}
		for _, event := range page.Msg.GetEvents() {
			if event.GetWhat() == "attempt" && hasSideEffects(event.GetKind()) {
				return cannotReplaceError(event.GetKind() + " " + event.GetName())
			}
		}
		req.PageToken = page.Msg.GetNextPageToken()
		if req.GetPageToken() == "" {
			break
		}
	}
	return nil
}

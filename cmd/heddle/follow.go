package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// The pause between two polls doubles each time, within these bounds.
const (
	minPollInterval = 50 * time.Millisecond
	maxPollInterval = time.Second
)

// followOptions says how to follow work.
type followOptions struct {
	// timeout limits how long the command watches; the work goes on. If 0, there is no limit.
	timeout time.Duration
	// callerCancels says that the work does not go on after Ctrl+C or the timeout, so the user is not told that it does.
	callerCancels bool
	// afterPoll gets every snapshot, including the last. Before it prints, it must clear the line.
	// If it returns an error, follow returns too, unless the error says that the engine did not answer.
	afterPoll func(ctx context.Context, s snapshot, line *output.Progress) error
}

// follow shows the progress of a workflow, batch or job on standard error, and says what it waits for. It returns when the
// work has ended, whatever its outcome. While the engine does not answer, it tries again. After Ctrl+C or the timeout, it
// returns the last snapshot with an error.
func (p *program) follow(ctx context.Context, e *dial.Engine, n node, options followOptions) (snapshot, error) {
	limited := ctx
	if options.timeout > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, options.timeout)
		defer cancel()
	}
	f := follower{p: p, e: e, options: options, line: p.progressLine(), last: snapshot{node: n}, saidNotices: map[string]bool{}, saidUntil: map[string]time.Time{}}
	defer f.line.Clear()
	sayIfCaught(limited, e, n.workflow, f.line)
	err := f.run(limited)
	id := p.shortID(f.last.node.String())
	switch {
	case err == nil, options.callerCancels && ctx.Err() != nil:
	case options.callerCancels && limited.Err() != nil:
		err = exitError{exitTimeout, fmt.Errorf("%s has not finished after %s", id, when.Span(options.timeout))}
	case ctx.Err() != nil:
		f.line.Say("the work continues; to watch it again: " + p.commandLine("watch", id))
	case limited.Err() != nil && f.last.workflow.GetPaused():
		err = exitError{exitTimeout, fmt.Errorf("%s has not finished after %s, and is paused; to resume it: %s", id, when.Span(options.timeout), p.commandLine("resume", id))}
	case limited.Err() != nil:
		err = exitError{exitTimeout, fmt.Errorf("%s has not finished after %s; the work continues; to watch it again: %s", id, when.Span(options.timeout), p.commandLine("watch", id))}
	}
	return f.last, err
}

// follower is one call of follow.
type follower struct {
	p       *program
	e       *dial.Engine
	options followOptions
	line    *output.Progress
	last    snapshot

	saidNotices     map[string]bool      // the keys of the notices that were printed
	saidUntil       map[string]time.Time // the time that each notice has named, by its key
	nextNoticeCheck time.Time
	questionsToken  string // the page at which the search for open approvals continues
}

func (f *follower) run(ctx context.Context) error {
	var o outage
	for wait := minPollInterval; ; wait = min(2*wait, maxPollInterval) {
		err := f.poll(ctx, wait)
		switch {
		case o.pauseIfUnanswered(ctx, f.line, err):
		case err != nil:
			return err
		case f.last.ended:
			return nil
		}
	}
}

// poll waits, reads a new snapshot, and shows it.
func (f *follower) poll(ctx context.Context, wait time.Duration) error {
	s, err := readSnapshot(ctx, f.e, f.last.node, wait)
	if err != nil {
		return err
	}
	isUnchanged := wait == maxPollInterval && s.state == f.last.state && proto.Equal(s.counts, f.last.counts)
	f.last = s
	if f.options.afterPoll != nil {
		if err := f.options.afterPoll(ctx, s, f.line); err != nil {
			return err
		}
	}
	if !s.ended {
		f.sayNotices(ctx, isUnchanged)
		f.line.Show(f.p.progressText(ctx, f.e, s))
	}
	return nil
}

// progressText returns the line that shows how far the work has got.
func (p *program) progressText(ctx context.Context, e *dial.Engine, s snapshot) string {
	title := cmp.Or(s.name, p.shortID(s.node.String()))
	c := s.counts
	if c == nil {
		return strings.TrimSpace(fmt.Sprintf("%s is %s  %s", title, shownState(s.state), p.reportedProgress(ctx, e, s.node.workflow, s.node.number)))
	}
	ended := c.GetSucceeded() + c.GetFailed() + c.GetCancelled() + c.GetSkipped()
	text := fmt.Sprintf("%s: %s of %s finished (%d%%)", title, english.Number(ended), english.Number(c.GetTotal()), 100*ended/max(c.GetTotal(), 1))
	for _, part := range []string{countUnlessZero(c.GetFailed(), "failed"), countUnlessZero(c.GetRunning(), "running"), countUnlessZero(c.GetRetryable(), "waiting to retry")} {
		if part != "" {
			text += ", " + part
		}
	}
	return text
}

// endText says how work has ended.
func (p *program) endText(s snapshot) string {
	text := p.enginePrefix() + p.shortID(s.node.String())
	switch s.state {
	case heddlev1.State_STATE_SUCCEEDED:
		text += " succeeded in " + when.Span(s.duration)
	case heddlev1.State_STATE_FAILED:
		text += " failed after " + when.Span(s.duration)
	default:
		text += " was " + stateName(s.state)
	}
	if s.jobOrRun != nil && s.jobOrRun.GetMark() != 0 {
		text += " (" + flow.ShownMark(s.jobOrRun.GetMark()) + ")"
	}
	if inside := troubledFlowsText(s.workflow); inside != "" {
		text += ", with " + inside
	}
	if s.hasMembers() {
		return text + "; jobs " + countsText(s.counts)
	} else if s.errorText != "" && s.state != heddlev1.State_STATE_SUCCEEDED {
		return text + ": " + s.errorText
	}
	return text
}

// errorUnlessSucceeded returns nil if the work has succeeded, and otherwise an error with the exit code 3.
func (p *program) errorUnlessSucceeded(s snapshot) error {
	if s.state == heddlev1.State_STATE_SUCCEEDED {
		return nil
	}
	text := p.endText(s)
	if s.counts.GetFailed() > 0 {
		text += "\nto see why: " + p.commandLine("show", p.shortID(s.node.String()))
	}
	return exitError{exitFailed, errors.New(text)}
}

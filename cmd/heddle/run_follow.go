package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// errHeld stops followRun when the run cannot continue without a person.
var errHeld = errors.New("held")

// followRun follows a run, lets the user answer its questions, and prints its account.
func (r *fileRun) followRun(ctx context.Context, id string) error {
	if r.noWait {
		if r.format == output.JSON && !r.quiet {
			return json.NewEncoder(r.out).Encode(map[string]string{"id": id})
		}
		return r.out.Line("%s", id)
	}
	options := r.followOptions
	asking := &asker{program: r.program, e: r.e}
	held := &standstill{}
	options.afterPoll = func(ctx context.Context, s snapshot, line *output.Progress) error {
		if held.hasLasted(s) {
			return errHeld
		}
		return asking.askOpenQuestion(ctx, s, line)
	}
	s, err := r.follow(ctx, r.e, node{id, wholeRun}, options)
	switch {
	case err == nil:
		err = r.errorUnlessSucceeded(s)
	case errors.Is(err, errHeld):
		next := "to watch it afterwards: " + r.commandLine("watch", r.shortID(id))
		if r.file != nil && r.file.Once != "" { // without once, the command would start a second run
			next = "after that, run this command again"
		}
		err = exitError{exitFailed, fmt.Errorf("%s cannot continue until you retry, dismiss or give up the failed jobs; %s", r.shortID(id), next)}
	case ctx.Err() != nil || !errors.As(err, new(exitError)) || s.workflow == nil:
		return err
	default: // --timeout has passed, so the command must end even if the engine is gone
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
	}
	if r.quiet {
		return errors.Join(r.out.Line("%s", s.node), err)
	}
	return errors.Join(r.printAccount(ctx, s), err)
}

// standstill detects that a failed stage holds back all that is left of a run.
type standstill struct {
	counts *heddlev1.Counts
	since  time.Time
}

// hasLasted reports whether the run has been held up without a change for two seconds. A shorter time would not do, because
// the engine starts and skips large batches in chunks.
func (h *standstill) hasLasted(s snapshot) bool {
	c := s.counts
	isHeldUp := c.GetBlocked() > 0 && c.GetScheduled()+c.GetAvailable()+c.GetRunning()+c.GetRetryable() == 0 &&
		slices.ContainsFunc(s.workflow.GetBatches(), func(b *heddlev1.Batch) bool { return b.GetHold() && b.GetState() == heddlev1.State_STATE_FAILED })
	if !isHeldUp || !proto.Equal(c, h.counts) {
		h.counts = c
		h.since = time.Now()
	}
	return isHeldUp && time.Since(h.since) > 2*time.Second
}

func (r *fileRun) printAccount(ctx context.Context, s snapshot) error {
	run, err := r.loadRun(ctx, r.e, s.node.workflow)
	if err != nil {
		return err
	}
	a, err := run.Account(ctx)
	if isDenied(err) { // A submitter learns the outcome, but cannot list the rows.
		r.sayf("the delivery report is not shown, because this token cannot list the run's jobs")
		a, err = nil, nil
	}
	if err != nil {
		return err
	}
	if r.format == output.JSON {
		out := json.NewEncoder(r.out)
		out.SetIndent("", "  ")
		return out.Encode(struct {
			ID    string `json:"id"`
			State string `json:"state"`
			*report.Account
		}{run.ID, stateName(s.state), a})
	}
	if s.state == heddlev1.State_STATE_SUCCEEDED {
		if err := r.out.Line("%s", r.endText(s)); err != nil {
			return err
		}
	}
	if a == nil {
		return nil
	}
	var lines []string
	for _, file := range a.Files {
		lines = append(lines, r.readerAccountLines(file)...)
	}
	for _, sum := range a.Lists {
		lines = append(lines, sumText(sum))
		if reasons := workfile.Reasons(sum.LeftOut); reasons != "" {
			lines = append(lines, "  left out: "+reasons)
		}
		for _, count := range sum.Except {
			lines = append(lines, "  except "+workfile.ExceptText(count)+" (when the list was read)")
		}
		lines = append(lines, failureLines(sum, "  ")...)
	}
	lines = append(lines, failureLines(a.Others, "")...)
	if len(a.Lists) > 0 {
		lines = append(lines, "for a table of all rows: "+r.commandLine("export", r.shortID(run.ID))+" > report.csv")
	}
	for _, line := range lines {
		if err := r.out.Line("%s", line); err != nil {
			return err
		}
	}
	return nil
}

// failureLines names the jobs that have failed, and those that are in doubt.
func failureLines(sum *report.Sum, indent string) (lines []string) {
	addGroup := func(title string, g *report.Group, withErrors bool) {
		if g == nil || g.Count == 0 {
			return
		}
		lines = append(lines, indent+english.Number(g.Count)+" "+title+":")
		for _, c := range g.First {
			if withErrors {
				c.Name += ": " + c.Error
			}
			lines = append(lines, indent+"  "+c.Name)
		}
		if more := g.Count - len(g.First); more > 0 {
			lines = append(lines, indent+"  and "+english.Number(more)+" more; the export lists them all")
		}
	}
	addGroup(report.Failed, &sum.Failed, true)
	for _, doubt := range report.Doubts {
		addGroup(doubt, sum.Doubts[doubt], false)
	}
	return lines
}

// sumText returns the sum as an equation.
func sumText(s *report.Sum) string {
	var terms []string
	for _, status := range report.Statuses {
		if n := s.Statuses[status]; n > 0 || status != report.Dismissed {
			terms = append(terms, english.Number(n)+" "+status)
		}
	}
	if n := s.Missing(); n != 0 {
		terms = append(terms, english.Number(n)+" no longer in the engine")
	}
	return fmt.Sprintf("%s: %s read = %s", s.Name, english.Count(s.Read, "row"), strings.Join(terms, " + "))
}

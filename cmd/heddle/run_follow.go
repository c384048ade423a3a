package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// errHeld ends the following of a run that cannot continue by itself.
var errHeld = errors.New("held")

// followRun follows a run, lets the user answer its questions, and prints its account.
func (r *fileRun) followRun(ctx context.Context, id string) error {
	if r.noWait {
		if r.format == output.JSON && !r.quiet {
			return json.NewEncoder(r.out).Encode(map[string]string{"id": id})
		}
		return r.out.Line("%s", id)
	}
	how, asking, held := r.how, &asker{program: r.program, e: r.e}, &standstill{}
	how.each = func(ctx context.Context, s sight, line *output.Progress) error {
		if held.lasts(s) {
			return errHeld
		}
		return asking.each(ctx, s, line)
	}
	s, err := r.follow(ctx, r.e, node{id, -1}, how)
	switch {
	case err == nil:
		err = r.outcome(s)
	case errors.Is(err, errHeld):
		next := "to follow it after that: " + r.command("watch", r.short(id))
		if r.file != nil && r.file.Once != "" { // else it would start a second run
			next = "after that, run this command again"
		}
		err = exitError{exitFailed, fmt.Errorf("%s cannot continue until you decide about what has failed; %s", r.short(id), next)}
	case ctx.Err() != nil || !errors.As(err, new(exitError)) || s.workflow == nil:
		return err
	default: // the timeout, which must end the command even if the engine is gone
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
	}
	if r.quiet {
		return errors.Join(r.out.Line("%s", s.node), err)
	}
	return errors.Join(r.printAccount(ctx, s), err)
}

// standstill notices that a failed stage holds back all that is left of a run.
type standstill struct {
	counts *heddlev1.Counts
	since  time.Time
}

// lasts waits for two seconds without a change: the engine starts and skips large batches in chunks.
func (h *standstill) lasts(s sight) bool {
	c := s.counts
	stands := c.GetBlocked() > 0 && c.GetScheduled()+c.GetAvailable()+c.GetRunning()+c.GetRetryable() == 0 &&
		slices.ContainsFunc(s.workflow.GetBatches(), func(b *heddlev1.Batch) bool { return b.GetHold() && b.GetState() == heddlev1.State_STATE_FAILED })
	if !stands || !proto.Equal(c, h.counts) {
		h.counts, h.since = c, time.Now()
	}
	return stands && time.Since(h.since) > 2*time.Second
}

func (r *fileRun) printAccount(ctx context.Context, s sight) error {
	run, err := r.loadRun(ctx, r.e, s.node.workflow)
	if err != nil {
		return err
	}
	a, err := run.Account(ctx)
	if isDenied(err) { // A submitter learns the outcome, but cannot list the rows.
		r.tell("the account is not shown, because this token cannot list the run's jobs")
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
			*account.Account
		}{run.ID, stateOf(s.state), a})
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
		lines = append(lines, r.fileLines(file)...)
	}
	for _, sum := range a.Lists {
		lines = append(lines, sum.String())
		if reasons := workfile.Reasons(sum.LeftOut); reasons != "" {
			lines = append(lines, "  left out: "+reasons)
		}
		for _, count := range sum.Except {
			lines = append(lines, "  except "+count.String())
		}
		lines = append(lines, cases(sum, "  ")...)
	}
	lines = append(lines, cases(a.Others, "")...)
	if len(a.Lists) > 0 {
		lines = append(lines, "for a table of all rows: "+r.command("export", r.short(run.ID))+" > account.csv")
	}
	for _, line := range lines {
		if err := r.out.Line("%s", line); err != nil {
			return err
		}
	}
	return nil
}

// cases names the jobs that have failed, and those that are in doubt.
func cases(sum *account.Sum, indent string) (lines []string) {
	name := func(title string, g *account.Group, withErrors bool) {
		if g == nil || g.Count == 0 {
			return
		}
		lines = append(lines, indent+number(g.Count)+" "+title+":")
		for _, c := range g.First {
			if withErrors {
				c.Name += ": " + c.Error
			}
			lines = append(lines, indent+"  "+c.Name)
		}
		if more := g.Count - len(g.First); more > 0 {
			lines = append(lines, indent+"  and "+number(more)+" more; the export names all")
		}
	}
	name(account.Failed, &sum.Failed, true)
	for _, doubt := range account.Doubts {
		name(doubt, sum.Doubts[doubt], false)
	}
	return lines
}

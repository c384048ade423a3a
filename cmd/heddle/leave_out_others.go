package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// This file says what heddle leave-out does not stop although people expect it, and what it stops although they do not.

// otherRunsSearched bounds the runs that are searched for a warning.
const otherRunsSearched = 100

// preview returns a dry run of the command for these people, which prints nothing of its own.
func (l *leaving) preview(people []string) *leaving {
	dry := &leaving{program: l.program, e: l.e, dry: true, isPreview: true, people: people, typed: map[string]string{}, haveMatched: map[string]bool{}}
	for _, who := range people {
		dry.typed[workfile.Identity(who)] = who
	}
	return dry
}

// warnOfOtherRuns names the open runs beside the given ones that would still mail the addresses.
func (l *leaving) warnOfOtherRuns(ctx context.Context, given []node) error {
	addresses := slices.DeleteFunc(slices.Clone(l.people), func(who string) bool { return !workfile.IsAddress(workfile.Identity(who)) })
	if len(addresses) == 0 {
		return nil
	}
	runs, err := l.runsWithMails(ctx, notEnded, otherRunsSearched+1)
	if err != nil {
		return err
	}
	var lines []string
	if len(runs) > otherRunsSearched {
		runs = runs[:otherRunsSearched]
		lines = append(lines, fmt.Sprintf("warning: more than %d runs have mails to send, and the rest of them were not searched", otherRunsSearched))
	}
	others := l.preview(addresses)
	for _, run := range runs {
		if slices.ContainsFunc(given, func(n node) bool { return n.workflow == run.workflow }) {
			continue
		}
		if err := others.leaveOutOf(ctx, run); err != nil && connect.CodeOf(err) != connect.CodeNotFound {
			return err
		}
	}
	for _, run := range others.result.Runs {
		if what := run.stillToSend(); what != "" {
			l.result.OtherRuns = append(l.result.OtherRuns, run.ID)
			lines = append(lines, fmt.Sprintf("warning: the run %s %s %s", l.short(run.ID), run.Name, what))
		}
	}
	if len(lines) > 0 {
		l.say(append(lines, "to leave them out of all runs: "+l.commandForAll(addresses))...)
	}
	return nil
}

// stillToSend says what a run would send to the people, or returns an empty text.
func (run *leftOutRun) stillToSend() string {
	at := slices.IndexFunc(run.Jobs, func(c *leftOutCase) bool { return c.isOpen && c.Status == caseLeftOut })
	switch unread := slices.Concat(run.Unread, run.Adding); {
	case at >= 0:
		return fmt.Sprintf("will still mail %s (%s)", run.Jobs[at].Who, run.Jobs[at].Path)
	case len(unread) > 0:
		return fmt.Sprintf("may still mail them: %s has yet to read its list", unread[0])
	}
	return ""
}

func (l *leaving) commandForAll(addresses []string) string {
	if l.file != "" || len(addresses) > unmatchedNamed {
		return "repeat the command with --all in place of the run"
	}
	return l.command(append([]string{"leave-out", "--all"}, mapped(addresses, output.ShellWord)...)...)
}

// confirmReceipts warns before the command stops invoices and the like, which an unsubscribe does not mean. A terminal asks.
func (l *leaving) confirmReceipts(ctx context.Context, targets []node) error {
	preview := l.preview(l.people)
	preview.forReceipts = true
	for _, target := range targets {
		if target.number > 0 { // Whoever names an entry means that one.
			continue
		}
		if err := preview.leaveOutOf(ctx, target); err != nil && connect.CodeOf(err) != connect.CodeNotFound {
			return err
		}
	}
	if len(preview.receipts) == 0 {
		return nil
	}
	l.say(fmt.Sprintf("warning: this also stops, for good, what looks like invoices or receipts: %s", strings.Join(preview.receipts, ", ")),
		"to stop only a letter, name its entry in place of the run, as in: "+l.command("leave-out", "RUN/remind", "ADDRESS"))
	if l.dry || !l.asks {
		return nil
	}
	return l.confirm(l.yes, "Stop those too?")
}

// findReceipts notes the entries of a run that would send the people a receipt. It reads the rows only if a list has
// receipts or the run is the short one of a series, since mails go on meanwhile.
func (s *runSearch) findReceipts(ctx context.Context) error {
	for _, reader := range s.run.Readers {
		if reader.Job.GetState() != heddlev1.State_STATE_SUCCEEDED && s.readsReceipts(reader) {
			s.noteReceipts(reader.Batch.GetPath())
		}
	}
	if !s.run.IsOfSeries() && !slices.ContainsFunc(s.run.Lists, (*account.List).SendsReceipts) {
		return nil
	}
	return s.run.Each(ctx, false, func(line account.Line) error { return s.take(ctx, line) })
}

func (s *runSearch) noteReceipts(entry string) {
	if path := s.short(s.run.ID) + "/" + entry; !slices.Contains(s.receipts, path) {
		s.receipts = append(s.receipts, path)
	}
}

// readsReceipts reports whether the file of a job that has not read it yet has receipts, as far as this machine can tell.
func (s *runSearch) readsReceipts(reader account.Reader) bool {
	args := runArgsOf(reader.Job)
	file, err := workfile.ReadForJob(args, nil, s.now)
	return err == nil && slices.ContainsFunc(file.Entries, func(e *workfile.Entry) bool {
		return e.SendsReceipts() && (args.Entry == "" || args.Entry == e.Name)
	})
}

// noteIfReceipt notes the entry of a mail that has yet to be sent, and belongs to a row that is an order or the like.
func (s *runSearch) noteIfReceipt(ctx context.Context, line account.Line) error {
	isUnsent := line.Job != nil && !line.Job.GetLeftOut() && line.Job.GetState() != heddlev1.State_STATE_SUCCEEDED
	if !s.forReceipts || !isUnsent || s.typed[workfile.Identity(line.Row.ID)] != "" {
		return nil
	}
	if line.List != nil && line.List.SendsReceipts() {
		s.noteReceipts(line.List.Name())
	}
	if !line.IsRowOfSeries() {
		return nil
	}
	job, err := s.run.Job(ctx, line.Job.GetNode())
	if err == nil && workfile.IsReceiptOfSeries(job) {
		s.noteReceipts(s.batches[job.GetBatch()].GetPath())
	}
	return err
}

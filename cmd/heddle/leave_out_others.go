package main

import (
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// This file has the warnings of heddle leave-out: other runs may still mail the people, and it may stop more than they asked for.

// maxOtherRunsSearched bounds the runs that are searched for a warning.
const maxOtherRunsSearched = 100

// warnOfOtherRuns names the open runs beside the given ones that would still mail the addresses.
func (l *leaveOutCall) warnOfOtherRuns(ctx context.Context, given []node) error {
	addresses := slices.DeleteFunc(slices.Clone(l.people), func(who string) bool { return !rows.IsAddress(rows.Identity(who)) })
	if len(addresses) == 0 {
		return nil
	}
	runs, err := l.runsWithMails(ctx, openStates, maxOtherRunsSearched+1, l.mayConcernPeople)
	if err != nil {
		return err
	}
	var lines []string
	if len(runs) > maxOtherRunsSearched {
		runs = runs[:maxOtherRunsSearched]
		lines = append(lines, fmt.Sprintf("warning: more than %d runs have emails to send, and the runs beyond that number were not searched for these recipients", maxOtherRunsSearched))
	}
	for _, other := range runs {
		if slices.ContainsFunc(given, func(n node) bool { return n.workflow == other.workflow }) {
			continue
		}
		var found *report.Search
		run, err := l.loadRun(ctx, l.e, other.workflow)
		if err == nil {
			found, err = run.Find(ctx, addresses, 0)
		}
		if connect.CodeOf(err) == connect.CodeNotFound {
			continue
		} else if err != nil {
			return err
		}
		if what := stillToSend(found); what != "" {
			l.result.OtherRuns = append(l.result.OtherRuns, run.ID)
			lines = append(lines, fmt.Sprintf("warning: the run %s %s %s", l.shortID(run.ID), run.Workflow.GetName(), what))
		}
	}
	if len(lines) > 0 {
		l.say(append(lines, "to exclude these recipients from all runs: "+l.commandForAll(addresses))...)
	}
	return nil
}

// stillToSend says what a run would send to the people, or returns an empty text.
func stillToSend(found *report.Search) string {
	at := slices.IndexFunc(found.Emails, func(e *report.Email) bool { return e.Line.Status == report.Open && e.Status == report.EmailStopped })
	switch unread := slices.Concat(found.Unread, found.Adding); {
	case at >= 0:
		return fmt.Sprintf("will still email %s (%s)", found.Emails[at].Who, found.Emails[at].Path)
	case len(unread) > 0:
		return fmt.Sprintf("may still email them: %s has not read its recipient list yet", unread[0])
	}
	return ""
}

func (l *leaveOutCall) commandForAll(addresses []string) string {
	if l.file != "" || len(addresses) > maxAddressesShown {
		return "repeat the command with --all in place of the run's ID"
	}
	return l.commandLine(append([]string{"leave-out", "--all"}, mapped(addresses, shell.Word)...)...)
}

// confirmEntries lists the entries that may lose an email, and asks at a terminal. An unsubscribe does not mean an invoice, but only
// the user can tell which entry sends one. It reads no rows, since emails go out meanwhile.
func (l *leaveOutCall) confirmEntries(ctx context.Context, targets []node, idle map[string]string) error {
	if l.dryRun || l.yes || !l.canAsk {
		return nil
	}
	var entries []string
	for _, name := range idle {
		entries = append(entries, "  "+name+" (rows that are added later)")
	}
	for _, target := range targets {
		if target.number > 0 { // Whoever names an entry means that one.
			continue
		}
		run, err := l.loadRun(ctx, l.e, target.workflow)
		if connect.CodeOf(err) == connect.CodeNotFound {
			continue
		}
		if err != nil {
			return err
		}
		for _, entry := range unfinishedEntries(run) {
			entries = append(entries, "  "+run.Workflow.GetName()+"/"+entry)
		}
	}
	slices.Sort(entries)
	entries = slices.Compact(entries)
	if len(entries) == 0 || (len(entries) == 1 && !l.all) {
		return nil
	}
	l.say("this permanently stops the recipients' emails in all of these entries, including any invoices or receipts:")
	l.say(append(entries, "to stop only one, add its name after the run, as in: "+l.commandLine("leave-out", "RUN/remind", "ADDRESS"))...)
	return l.confirm(false, "Stop all of them?")
}

// unfinishedEntries returns the paths of a run's entries that may still email a row.
func unfinishedEntries(run *report.Run) (paths []string) {
	for _, list := range run.Lists {
		if list.List.Kind == "smtp" && list.Batch.GetState() != heddlev1.State_STATE_SUCCEEDED {
			paths = append(paths, list.Name())
		}
	}
	for _, reader := range run.Readers {
		hasLists := reader.Job.GetState() == heddlev1.State_STATE_SUCCEEDED && !run.IsOfSeries()
		if !hasLists && reader.Batch.GetState() != heddlev1.State_STATE_SUCCEEDED {
			paths = append(paths, reader.Batch.GetPath())
		}
	}
	return paths
}

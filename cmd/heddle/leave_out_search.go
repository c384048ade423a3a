package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// leaveOutOf leaves the people out of a run, or of a part of it, and adds what it has found to the result.
func (l *leaveOutCall) leaveOutOf(ctx context.Context, target node) error {
	run, err := l.loadRun(ctx, l.e, target.workflow)
	if err != nil {
		return err
	}
	var found *report.Search
	if l.dryRun {
		found, err = run.Find(ctx, l.people, target.numberOrRoot())
	} else {
		found, err = run.Exclude(ctx, l.people, target.numberOrRoot(), l.note)
	}
	if err != nil {
		return err
	}
	maps.Copy(l.isMatched, found.Matched)
	l.noteProblems(l.shortID(run.ID), found)
	if len(found.Emails)+len(found.Unread)+len(found.Adding) > 0 {
		l.result.Runs = append(l.result.Runs, &leftOutRun{ID: run.ID, Name: run.Workflow.GetName(), Jobs: found.Emails, Unread: found.Unread, Adding: found.Adding})
	}
	others, err := found.OtherAddresses(ctx)
	for _, other := range others {
		l.sayf("warning: %s is a row ID, and %s may have %s under a different ID; to exclude that address from all lists: %s",
			other.ID, strings.Join(other.Senders, ", "), other.Address, l.commandLine("leave-out", l.shortID(run.ID), shell.Word(other.Address)))
	}
	return err
}

// noteProblems notes why the people may still get an email from a run.
func (l *leaveOutCall) noteProblems(run string, found *report.Search) {
	for _, id := range found.Ambiguous {
		l.addProblem("%s was not excluded, because it is ambiguous: it matches the row IDs %s; pass the exact ID", id.Who, strings.Join(id.IDs, " and "))
	}
	for _, fixed := range found.Fixed {
		list := run + "/" + fixed.List
		l.addProblem("%s was not excluded from %s, because that address is a fixed recipient of every row's email; to stop all of those emails: %s", fixed.Who, list, l.commandLine("cancel", list))
	}
	switch n := len(found.Unknown); n { // A graph can have thousands of them.
	case 0:
	case 1:
		l.addProblem("cannot determine the recipients of %s/%s, because they come from another job or are hidden from you; the email may still go to these addresses", run, found.Unknown[0])
	default:
		l.addProblem("cannot determine the recipients of %s/%s and %s more, "+
			"because they come from another job or are hidden from you; the emails may still go to these addresses", run, found.Unknown[0], english.Number(n-1))
	}
	for _, e := range found.Emails {
		if e.Status == report.EmailOfFlow {
			l.addProblem("%s was not excluded from %s, because a flow started that job; to stop it: %s", e.Who, e.Job, l.commandLine("cancel", e.Job))
		}
	}
}

func (l *leaveOutCall) addProblem(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(l.result.Problems, text) {
		l.result.Problems = append(l.result.Problems, text)
	}
}

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// maxAddressesShown is how many of the addresses that have matched nobody are printed.
const maxAddressesShown = 10

func (l *leaveOutCall) report(runsSearched int) error {
	for _, who := range l.people {
		if !l.isMatched[who] {
			l.result.Unmatched = append(l.result.Unmatched, who)
		}
	}
	var err error
	switch {
	case l.quiet:
		err = l.printJobIDs()
	case l.format == output.JSON:
		err = json.NewEncoder(l.out).Encode(l.result)
	default:
		err = l.printLines(runsSearched)
	}
	if err == nil && len(l.result.Problems) > 0 {
		return errors.New(strings.Join(l.result.Problems, "\n"))
	}
	return err
}

func (l *leaveOutCall) printJobIDs() error {
	var faults []error
	for _, run := range l.result.Runs {
		for _, c := range run.Jobs {
			if c.Status == report.EmailStopped {
				faults = append(faults, l.out.Line("%s", c.Job))
			}
		}
	}
	return errors.Join(faults...)
}

func (l *leaveOutCall) printLines(runsSearched int) error {
	var lines []string
	yet, proviso := "", ""
	will := "will"
	if l.dryRun {
		will = "would"
	}
	if slices.ContainsFunc(l.people, func(who string) bool { return !rows.IsAddress(rows.Identity(who)) }) {
		proviso = "; its list may have the same person under a different row ID, so pass the address as well"
	}
	for _, run := range l.result.Runs {
		lines = append(lines, fmt.Sprintf("%s%s %s:", l.enginePrefix(), l.shortID(run.ID), run.Name))
		for _, c := range run.Jobs {
			status := c.Status
			if l.dryRun && status == report.EmailStopped {
				status = "would be left out"
			}
			lines = append(lines, strings.TrimSuffix(fmt.Sprintf("  %s: %s: %s; %s", c.Who, status, c.Path, c.Note), "; "))
		}
		for _, entry := range run.Unread {
			lines = append(lines, fmt.Sprintf("  %s has not read its workflow file yet, and %s exclude these recipients too%s", entry, will, proviso))
		}
		for _, job := range run.Adding {
			lines = append(lines, fmt.Sprintf("  %s is still loading its rows, and %s exclude these recipients too%s", job, will, proviso))
		}
		if len(run.Unread)+len(run.Adding) > 0 {
			yet = " yet"
		}
	}
	if unmatched := l.result.Unmatched; len(unmatched) > 0 {
		named := strings.Join(mapped(unmatched[:min(len(unmatched), maxAddressesShown)], strconv.Quote), ", ")
		if more := len(unmatched) - maxAddressesShown; more > 0 {
			named += " and " + english.Number(more) + " more"
		}
		lines = append(lines, fmt.Sprintf("matched nobody%s: %s", yet, named))
	}
	if n := len(l.result.FinishedRuns); n > 0 {
		lines = append(lines, fmt.Sprintf("%s without unsent emails %s exclude these recipients from rows that are added later", english.Count(n, "campaign"), will))
	}
	if l.all {
		lines = append(lines, fmt.Sprintf("searched %s with unsent emails; to keep later runs from emailing these addresses, "+
			"also add them to the suppression list (`except`)", english.Count(runsSearched, "run")))
	}
	if l.dryRun {
		lines = append(lines, "nothing was changed")
	}
	var faults []error
	for _, line := range lines {
		faults = append(faults, l.out.Line("%s", output.Plain(line)))
	}
	return errors.Join(faults...)
}

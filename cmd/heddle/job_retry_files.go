package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// retriedRows are the rows that a retry reaches.
type retriedRows struct {
	// jobs has the ids of the jobs, and runs those of their runs. Rows of a series are in neither.
	jobs, runs map[string]bool
	// isIncomplete is set if there were too many jobs to look at all, and hasAny if one of those seen is a row.
	isIncomplete, hasAny bool
	// repeatsSucceeded is set for a rerun.
	repeatsSucceeded bool
	// series is the name of a series that has a failed or cancelled email, and failedSeriesMail the id of a failed one.
	series, failedSeriesMail string
}

// repeatsSucceeded reports whether the change is a rerun.
func (r *retryChange) repeatsSucceeded() bool {
	return r.action == heddlev1.Action_ACTION_RERUN
}

func (r *retryChange) findRetriedRows(ctx context.Context, pl *changePlan) (*retriedRows, error) {
	retried := &retriedRows{jobs: map[string]bool{}, runs: map[string]bool{}, repeatsSucceeded: r.repeatsSucceeded()}
	noteRow := withSearchLimit(func(j *heddlev1.Job) error {
		headers := j.GetOptions().GetHeaders()
		_, isRow := rows.RowOf(headers)
		retried.hasAny = retried.hasAny || isRow
		switch {
		case !isRow || j.GetLeftOut():
		case headers[series.Header] == "":
			retried.jobs[j.GetId()], retried.runs[j.GetWorkflowId()] = true, true
		case j.GetKind() == "smtp" && j.GetState() == heddlev1.State_STATE_FAILED:
			retried.series, retried.failedSeriesMail = headers[series.Header], j.GetId()
		case j.GetKind() == "smtp" && j.GetState() == heddlev1.State_STATE_CANCELLED:
			retried.series = headers[series.Header]
		}
		return nil
	})
	for _, sel := range pl.selections {
		f := proto.CloneOf(sel.GetFilter())
		if !pl.usesOperations { // What was skipped waits again.
			f.States = slices.Concat(f.GetStates(), []heddlev1.State{heddlev1.State_STATE_SKIPPED})
		}
		err := r.eachJob(ctx, f, "rows of lists", noteRow)
		if errors.Is(err, errSearchLimit) {
			retried.isIncomplete = true
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return retried, nil
}

// mayRun reports whether the job of a line may run after the retry.
func (retried *retriedRows) mayRun(line report.Line) bool {
	switch line.Status {
	case report.Failed, report.Cancelled:
		return retried.isIncomplete || retried.jobs[line.Job.GetId()]
	case report.Open, report.Skipped:
		return true
	case report.Succeeded:
		return retried.repeatsSucceeded
	}
	return false
}

// reviewFiles warns of people who have unsubscribed from a list that is not rechecked. On a terminal, it then asks.
func (r *retryChange) reviewFiles(ctx context.Context, pl *changePlan) error {
	retried, err := r.findRetriedRows(ctx, pl)
	if err != nil {
		return err
	}
	if retried.series != "" && !r.repeatsSucceeded() && r.args == "" && len(r.set) == 0 {
		r.p.say("the emails of a series are retried with their stored row values and template, even if the files have changed",
			"  to send a corrected template: first "+r.p.commandLine("pause", shell.Word(retried.series))+", then retry, and then run the file with --replace")
		if retried.failedSeriesMail != "" {
			r.p.say("  to correct an address: " + r.p.commandLine("retry", r.p.shortID(retried.failedSeriesMail), "--set", "email=ADDRESS"))
		}
	}
	runs := slices.Sorted(maps.Keys(retried.runs))
	if len(runs) > 0 && r.repeatsSucceeded() { // The engine says this for a retry.
		r.p.say("the rows run with their stored values and template, even if you have edited the files")
	}
	if retried.isIncomplete && retried.hasAny {
		pl.isUnchecked = true
		r.p.say(fmt.Sprintf("only the first %s jobs were checked for rows of workflow files, which may have been edited, cancelled or excluded", english.Number(maxJobsSearched)))
	}
	if len(runs) > maxRunsCompared {
		pl.isUnchecked = true
		r.p.say(fmt.Sprintf("warning: the rows of %d runs were not compared with their suppression lists; to see who has unsubscribed from a run without recheck, %s that run by itself", len(runs), r.verb))
		return nil
	}
	isStale := false
	for _, id := range runs {
		warnings, err := r.unsubscribeWarnings(ctx, id, retried)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		r.p.say(warnings...)
		if err != nil {
			r.p.say(fmt.Sprintf("warning: %s has no recheck, and cannot be compared with its current suppression list (`except`): %v", r.p.shortID(id), err))
		}
		isStale = isStale || len(warnings) > 0
	}
	if !isStale || !r.p.canAsk || r.dryRun {
		return nil
	}
	r.p.in = bufio.NewReader(r.p.in) // Later questions get what is typed ahead.
	return r.p.confirm(r.yes, "Run these rows anyway?")
}

// unsubscribeWarnings names the rows of a run that a suppression list now excludes, although their jobs would not recheck it. With
// an error, there may be more.
func (r *retryChange) unsubscribeWarnings(ctx context.Context, id string, retried *retriedRows) (warnings []string, err error) {
	run, err := r.p.loadRun(ctx, r.e, id)
	isUnguarded := func(l *report.List) bool { return len(l.List.Except) > 0 && !rechecks(run, l.Name()) }
	if err != nil || !slices.ContainsFunc(run.Lists, isUnguarded) {
		return nil, err
	}
	files, readErr := r.p.filesReadBy(run)
	own, err := r.p.submittedFile(ctx, run)
	if own != nil {
		files = append(files, own)
	}
	readErr = errors.Join(readErr, err)
	comparisons := map[string]*workfile.RowComparison{}
	check := workfile.ListCheck{Tell: func(string) {}}
	for _, file := range files {
		defer file.Close()
		for _, e := range file.Lists() {
			if lists := listsOf(run, e.Path()); slices.ContainsFunc(lists, isUnguarded) {
				comparisons[e.Path()], err = check.Compare(ctx, e, mapped(lists, func(l *report.List) *rows.List { return l.List }))
				readErr = errors.Join(readErr, err)
			}
		}
	}
	var excepted rowGroup
	err = run.Each(ctx, false, func(line report.Line) error {
		if line.List == nil || comparisons[line.List.Name()] == nil || !retried.mayRun(line) {
			return nil
		}
		current, err := run.CurrentRow(ctx, line)
		if err == nil && comparisons[line.List.Name()].Of(line.List.List, line.Row, current).IsSuppressed {
			excepted.add(line.Row)
		}
		return err
	})
	if excepted.count > 0 {
		warnings = []string{
			fmt.Sprintf("warning: the suppression list (`except`) now names %s %s, but the run has no recheck, so a %s does not exclude them", english.Count(excepted.count, "row"), excepted.names(), r.verb),
			"  to exclude them, first use: " + r.p.commandLine("leave-out", r.p.shortID(run.ID), "ADDRESS"),
		}
	}
	return warnings, errors.Join(readErr, err)
}

// submittedFile reads the file again from which a command has made a run. It is nil if that file has no lists.
func (p *program) submittedFile(ctx context.Context, run *report.Run) (*workfile.File, error) {
	first := slices.IndexFunc(run.Lists, func(l *report.List) bool { return l.Batch.GetParent() == 0 })
	if first < 0 {
		return nil, nil
	}
	record, err := run.Job(ctx, run.Lists[first].Batch.GetNode()+1)
	if err != nil {
		return nil, err
	}
	outline := workfile.OutlineOf(record.GetOptions().GetHeaders())
	if outline == nil || outline.Origin == nil {
		return nil, errors.New("the run did not record the path of its file")
	}
	path := outline.Origin.File
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("the file %s does not exist", path)
	}
	text, err := p.readText(path)
	if err != nil {
		return nil, err
	}
	return p.parseWorkflowFile(workfile.Read, path, text, outline.Origin.Inputs)
}

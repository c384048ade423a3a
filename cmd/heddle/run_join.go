package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// findKeyHolder returns the id of the run that holds the file's key, if there is one.
func (r *fileRun) findKeyHolder(ctx context.Context) (string, error) {
	if r.file.Once == "" {
		return "", nil
	}
	res, err := r.e.Workflows.Find(ctx, connect.NewRequest(&heddlev1.FindRequest{Unique: r.file.Once}))
	if connect.CodeOf(err) == connect.CodeNotFound || err == nil && !res.Msg.GetHolds() {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return res.Msg.GetWorkflowId(), nil
}

// loadRun reads a run for its account. The run repeats its calls while the engine restarts.
func (p *program) loadRun(ctx context.Context, e *dial.Engine, id string) (*report.Run, error) {
	run := p.openRun(ctx, e, id)
	return run, run.Load(ctx)
}

// openRun returns a run that is not loaded yet. Its calls are repeated while the engine restarts.
func (p *program) openRun(ctx context.Context, e *dial.Engine, id string) *report.Run {
	var o outage
	line := p.progressLine()
	return &report.Run{Workflows: bulkClient(e), Jobs: e.Jobs, Batches: e.Batches, ID: id, Again: func(err error) bool { return o.pauseIfUnanswered(ctx, line, err) }}
}

// join compares the files with the run that holds their key. It returns the id of the run to follow, which is
// another one if it has replaced that run.
func (r *fileRun) join(ctx context.Context, id string) (string, error) {
	f := r.file
	run, err := r.loadRun(ctx, r.e, id)
	if connect.CodeOf(err) == connect.CodeNotFound {
		return "", fmt.Errorf("the run %s used the key %q, but is no longer stored, so Heddle cannot tell which rows are new; "+
			"nothing was submitted\nto run all rows again, give the `once` key a new value", id, f.Once)
	} else if err != nil {
		return "", err
	}
	w := run.Workflow
	if w.GetName() != f.Name {
		r.sayf("warning: the key %q belongs to a run with the name %q; if this file is a different workflow, give its `once` key a new value", f.Once, w.GetName())
	}
	r.sayf("%sattached to the existing run %s (created %s), because it has the same `once` key, %q", r.enginePrefix(), r.shortID(id), when.Show(w.GetCreatedAt().AsTime(), r.now), f.Once)
	if r.dropRows {
		if err := r.dropLeftOutRows(ctx, run); err != nil || r.isDryRun && !r.addRows {
			return id, err
		}
	}
	c, err := r.compare(ctx, run)
	if isDenied(err) && !r.addRows && !r.replace {
		r.sayf("this token is not allowed to compare the files with the run; the run keeps using the original version")
		return id, nil
	}
	if err != nil {
		return "", err
	}
	if r.replace && canCorrect(run, c) {
		r.staysPaused = true
		return id, r.correctRun(ctx, run, c)
	}
	if !r.addRows && !r.dropRows || c.hasDifferences() {
		r.sayLines(c.summaryLines())
	}
	if r.addRows {
		return id, r.addNewRows(ctx, run, c.outline)
	}
	if r.dropRows {
		return id, nil
	}
	replace, err := r.wantsReplace(ctx, run, c)
	switch {
	case err != nil:
		return "", err
	case replace:
		return r.replaceRun(ctx, run)
	}
	r.sayLines(r.nextSteps(ctx, run, c))
	return id, nil
}

func (r *fileRun) sayLines(lines []string) {
	for _, line := range lines {
		r.sayf("%s", line)
	}
}

// addNewRows adds the rows that the run does not have.
func (r *fileRun) addNewRows(ctx context.Context, run *report.Run, outline *workfile.Outline) error {
	f := r.file
	if len(f.Lists()) == 0 {
		return usageErrorf("%s has no job with an `each` key, so it has no rows to add; %s", f.Path, seriesAdvice)
	}
	newcomers := f.Newcomers()
	newcomers.Follow(outline)
	known, err := knownRows(ctx, run, newcomers)
	if err != nil {
		return err
	}
	for _, e := range f.Lists() {
		if err := r.readNewRows(ctx, run, e, known[e.Name]); err != nil {
			return usageError{err}
		}
	}
	r.sayLines(r.newcomerNotes(run, newcomers))
	if slices.ContainsFunc(f.Lists(), func(e *workfile.Entry) bool { return e.Rows.Jobs > 0 }) {
		r.warnOfAlarmsForAddedRows(ctx, run.ID)
	}
	lateErr := r.checkForLateRows(ctx, run, known)
	if r.isDryRun {
		return lateErr
	}
	if err := r.offerLimitChanges(ctx, f.Limits); err != nil {
		return err
	}
	if err := r.createLimits(ctx, r.e, f.Limits); err != nil {
		return err
	}
	if newcomers.AskOnce() {
		r.sayf("%s", seriesAdvice)
	}
	for _, e := range newcomers.Lists() {
		if err := r.appendRows(ctx, run, newcomers, e); err != nil {
			return err
		}
	}
	if question := newcomers.Question(); question != "" && (r.noWait || !r.canAsk || lateErr != nil) {
		r.sayf("the added rows are not sent until someone approves them: %s", r.commandLine("approve", r.shortID(run.ID)+"/"+question))
	}
	return lateErr
}

// knownRows returns the rows of a run, by the path of their entry. It also tells the newcomers where they are.
func knownRows(ctx context.Context, run *report.Run, newcomers *workfile.Newcomers) (map[string]*workfile.Known, error) {
	known, paths := map[string]*workfile.Known{}, map[int32]string{}
	for _, b := range run.Workflow.GetBatches() {
		paths[b.GetNode()] = b.GetPath()
	}
	for _, l := range run.Lists {
		known[l.Name()] = &workfile.Known{}
		if l.Batch.GetParent() == 0 { // any other list comes from a file that a job has read
			newcomers.HasList(l.Batch, l.List)
		}
	}
	return known, run.Each(ctx, false, func(l report.Line) error {
		if l.List == nil {
			return nil
		}
		current, err := run.CurrentRow(ctx, l)
		if err != nil {
			return err
		}
		known[l.List.Name()].Add(l.Row)
		if current.ID != l.Row.ID { // The list may have got the same correction.
			known[l.List.Name()].Add(current)
		}
		if l.Job != nil && l.List.Batch.GetParent() == 0 {
			newcomers.HasRow(l.List.List, paths[l.Job.GetBatch()], l.Row)
		}
		return nil
	})
}

// newcomerNotes says what the later lists and files of a run will do for the rows that are being added.
func (r *fileRun) newcomerNotes(run *report.Run, newcomers *workfile.Newcomers) (lines []string) {
	earlierLists := func(entry string) string {
		var names []string
		for _, e := range newcomers.Lists() {
			if e.Rows.Jobs > 0 && newcomers.Waits(entry, e.Name) {
				names = append(names, e.Name)
			}
		}
		return strings.Join(names, " and ")
	}
	for _, e := range newcomers.Lists() {
		if earlier := earlierLists(e.Name); earlier != "" && e.Rows.Jobs > 0 {
			lines = append(lines, fmt.Sprintf("%s: if a row was added to both %s and %[1]s, it runs in %[2]s first, "+
				"waits for any sleeps in between, and then runs in %[1]s. In %[1]s, added rows never run before the original rows", e.Name, earlier))
		}
	}
	for _, reader := range run.Readers {
		entry := reader.Batch.GetPath()
		file := reader.Job.GetName()
		switch earlier := earlierLists(entry); {
		case earlier == "":
		case reader.Job.GetState() == heddlev1.State_STATE_SUCCEEDED:
			lines = append(lines, fmt.Sprintf("warning: %s has already read %s, so it ignores rows that were added to that file's lists afterwards", entry, file))
		default:
			lines = append(lines, fmt.Sprintf("warning: %s does not wait for the rows added to %s. If %s also lists the added rows, %[1]s runs them together with the original rows, "+
				"which may be too early. To prevent that, put the added rows on the suppression list (`except`) of %[3]s; %[4]s", entry, earlier, file, seriesAdvice))
		}
	}
	return lines
}

func listsOf(run *report.Run, entry string) []*report.List {
	return slices.DeleteFunc(slices.Clone(run.Lists), func(l *report.List) bool { return l.Name() != entry })
}

// rechecks reports whether a run applies the except of an entry again before each attempt.
func rechecks(run *report.Run, entry string) bool {
	lists := listsOf(run, entry)
	return len(lists) > 0 && lists[0].Recheck != nil
}

// readNewRows reads the rows of an entry that the run does not have.
func (r *fileRun) readNewRows(ctx context.Context, run *report.Run, e *workfile.Entry, known *workfile.Known) error {
	lists := listsOf(run, e.Name)
	if len(lists) == 0 {
		return fmt.Errorf("the run has no list named %s", e.Name)
	}
	if err := e.Continue(&lists[0].Record); err != nil {
		return err
	}
	if state := lists[0].Batch.GetState(); state == heddlev1.State_STATE_SKIPPED || state == heddlev1.State_STATE_CANCELLED {
		return fmt.Errorf("%s was %s, so no rows can be added; retry the run or, to start over, give the `once` key a new value", e.Name, stateName(state))
	}
	if err := r.listCheck().Read(ctx, e, known); err != nil {
		return err
	}
	if e.Rows.Moved != 0 {
		return fmt.Errorf("cannot add rows: the rows of %s have no `id` key, and row %d has changed, "+
			"so Heddle cannot tell which rows are new; add new rows at the end, and do not edit existing rows", e.Name, e.Rows.Moved)
	}
	return nil
}

func (r *fileRun) appendRows(ctx context.Context, run *report.Run, newcomers *workfile.Newcomers, e *workfile.Entry) error {
	if e.Rows.Jobs == 0 {
		r.sayf("%s: there is no row to add", e.Name)
		return nil
	}
	added := 0
	// Of two who add rows at the same time, the second is refused: the names of its batches are taken.
	err := newcomers.Add(e, len(listsOf(run, e.Name)), func(g *heddlev1.Graph, rows int) error {
		req := &heddlev1.AppendRequest{WorkflowId: run.ID, Graph: g, Key: newID()}
		err := r.repeatUntilAnswered(ctx, func(bool) error {
			_, err := run.Workflows.Append(ctx, connect.NewRequest(req))
			return err
		})
		if err == nil {
			added += rows
		}
		return err
	})
	if added > 0 {
		r.sayf("%s%s: added %s", r.enginePrefix(), e.Name, english.Count(added, "row"))
	}
	return err
}

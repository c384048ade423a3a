package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/limittext"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// fileDiff is how the files differ from the run that holds their key.
type fileDiff struct {
	// edits describes the differences in the workflow file and the files that it inserts, and rows those in the lists.
	edits, rows []string
	// otherEdits are the edits that new templates do not cover. hasReadFiles is set if jobs of the run have read files.
	otherEdits   []string
	hasReadFiles bool
	// uncompared says what could not be compared, and notes has all other remarks.
	uncompared, notes []string
	// needsReplace is set if there is a difference that neither --add-rows nor --drop-rows removes.
	needsReplace bool
	// begunJob names a job of the run that may have done its work. If empty, the run has sent nothing.
	begunJob string
	// replaceWasRefused is set once the command has said why the files cannot replace the run.
	replaceWasRefused bool
	// outline describes the file from which the run was made.
	outline *workfile.Outline
}

func (c *fileDiff) hasDifferences() bool { return len(c.edits)+len(c.rows) > 0 }

// needsOnlyCorrection reports whether a run is open, and the files may differ from it in templates, but in no other key.
func (c *fileDiff) needsOnlyCorrection(run *report.Run) bool {
	return (len(c.edits) > 0 || c.hasReadFiles) && len(c.otherEdits) == 0 && !hasEnded(run.Workflow.GetState())
}

// maxRowsNamed is how many rows a line names.
const maxRowsNamed = 3

// rowGroup is the rows of a list that differ in one way.
type rowGroup struct {
	count      int
	firstNames []string
}

func (g *rowGroup) add(row rows.Row) {
	g.count++
	switch {
	case g.count == maxRowsNamed+1:
		g.firstNames = append(g.firstNames, "...")
	case g.count > maxRowsNamed:
	case row.ID == "":
		g.firstNames = append(g.firstNames, "row "+english.Number(row.Number))
	default:
		g.firstNames = append(g.firstNames, row.ID)
	}
}

func (g *rowGroup) names() string { return "(" + strings.Join(g.firstNames, ", ") + ")" }

// reasonGone is the reason for a row that the list no longer has. Package rows has the other reasons.
const reasonGone = "gone"

// dropReasons pairs each reason for dropping a row with the words that the export shows.
var dropReasons = [][2]string{
	{rows.Excepted, "now in except"}, {rows.Where, "no longer kept by where"}, {rows.Hidden, "now hidden"},
	{rows.Marked, "now left out by heddle_status"}, {reasonGone, "gone from the list"},
}

// listDiff is how one list differs from the run.
type listDiff struct {
	*workfile.RowComparison
	entry *workfile.Entry
	// rowCount is how many rows of the run have a job, and badBefore how many were bad when the run read them.
	rowCount, badBefore int
	added, changed      rowGroup
	// groups are the unsent rows that the files now leave out, by reason, and jobs their numbers.
	groups map[string]*rowGroup
	jobs   map[string][]int32
	// alreadySent counts the rows that the files leave out too late.
	alreadySent int
	// recheck has the rules whose exclusions are no difference, because the run applies them by itself. It may be nil.
	recheck *workfile.Exclusion
}

// newListDiff reads the list of an entry. Pass each row of the run to compareRow.
func newListDiff(ctx context.Context, check workfile.ListCheck, run *report.Run, e *workfile.Entry) (l *listDiff, err error) {
	l = &listDiff{entry: e, groups: map[string]*rowGroup{}, jobs: map[string][]int32{}}
	var ofRun []*rows.List
	for _, list := range listsOf(run, e.Path()) {
		ofRun = append(ofRun, list.List)
		l.badBefore += list.List.LeftOut[rows.Bad]
	}
	l.RowComparison, err = check.Compare(ctx, e, ofRun)
	return l, err
}

func (l *listDiff) compareRow(ctx context.Context, run *report.Run, line report.Line) error {
	current, err := run.CurrentRow(ctx, line)
	if err != nil {
		return err
	}
	change := l.Of(line.List.List, line.Row, current)
	l.rowCount++
	reason := change.Reason
	if change.Change == workfile.Gone {
		reason = reasonGone
	}
	isRechecked := l.recheck != nil && (reason == rows.Excepted || (reason == rows.Where && len(l.recheck.Where) > 0))
	switch {
	case line.Job.GetLeftOut(), line.Status == report.LeftOut, isRechecked:
	case change.Change == workfile.Changed:
		l.changed.add(line.Row)
	case reason == "":
	case line.Status == report.Succeeded, line.Status == report.Dismissed:
		l.alreadySent++
	default:
		if l.groups[reason] == nil {
			l.groups[reason] = &rowGroup{}
		}
		l.groups[reason].add(line.Row)
		l.jobs[reason] = append(l.jobs[reason], line.Job.GetNode())
	}
	return nil
}

// droppable describes the unsent rows that the files now leave out, with a line for each reason.
func (l *listDiff) droppable() (lines []string) {
	for _, reason := range dropReasons {
		if g := l.groups[reason[0]]; g != nil {
			lines = append(lines, fmt.Sprintf("%s %s %s", english.Count(g.count, "unsent row"), reason[1], g.names()))
		}
	}
	return lines
}

// compare reads the lists, and compares them and the file with a run. Any other use of the lists has to read them again.
func (r *fileRun) compare(ctx context.Context, run *report.Run) (*fileDiff, error) {
	c := &fileDiff{notes: r.limitNotes(ctx)}
	lists := map[string]*listDiff{}
	check := r.listCheck()
	check.Tell = func(string) {}
	for _, e := range r.file.Lists() {
		l, err := newListDiff(ctx, check, run, e)
		if err != nil {
			c.uncompared = append(c.uncompared, fmt.Sprintf("cannot compare the rows of %s: %v", e.Name, err))
			continue
		}
		if ofRun := listsOf(run, e.Name); len(ofRun) > 0 {
			l.recheck = workfile.RecheckOf(&ofRun[0].Record)
		}
		lists[e.Name] = l
	}
	var outline *workfile.Outline
	var entries []string
	err := run.Each(ctx, false, func(line report.Line) error {
		if line.Job == nil {
			return nil
		}
		if c.begunJob == "" && hasBegun(line.Job) {
			c.begunJob = kindAndName(line.Job)
		}
		if line.Job.GetBatch() == 0 {
			entries = append(entries, line.Job.GetName())
		}
		if line.List == nil && outline == nil {
			outline = workfile.OutlineOf(line.Job.GetOptions().GetHeaders())
		} else if line.List != nil && lists[line.List.Name()] != nil {
			return lists[line.List.Name()].compareRow(ctx, run, line)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if outline == nil {
		outline = partialOutline(run, entries)
		c.uncompared = append(c.uncompared, "cannot compare options, dependencies, sleeps, approvals or the arguments of single jobs with the file: "+
			"the run did not record them, which is normal for runs from an earlier release")
	}
	for _, l := range run.Lists {
		if _, isRevised := run.Revisions[l.TemplateNode()]; isRevised {
			outline.SetArguments(l.Name(), l.Args)
		}
	}
	c.outline = outline
	c.edits, c.otherEdits = r.file.Differences(outline), r.file.DifferencesBesideTemplates(outline)
	c.needsReplace = len(c.edits) > 0
	r.describeReaders(c, run)
	c.notes = append(c.notes, r.unservedReaderWarnings(ctx, r.e, run.ID)...)
	for _, e := range r.file.Lists() {
		l := lists[e.Name]
		if l == nil {
			continue
		}
		if !r.addRows { // --add-rows counts the new rows itself
			if err := l.EachNew(func(row rows.Row) { l.added.add(row) }); err != nil {
				return nil, err
			}
		}
		c.describeRows(e, l)
	}
	return c, nil
}

// partialOutline describes a run by what it shows. jobs are the names of those that are in no batch.
func partialOutline(run *report.Run, jobs []string) *workfile.Outline {
	names := jobs
	for _, b := range run.Workflow.GetBatches() {
		if b.GetParent() == 0 {
			names = append(names, b.GetName())
		}
	}
	var entries []string
	for _, name := range names {
		if name != "" && !strings.Contains(name, ".") { // a name with a dot was added later
			entries = append(entries, name)
		}
	}
	var records []*rows.Record
	for _, l := range run.Lists {
		if l.Batch.GetParent() == 0 {
			records = append(records, &l.Record)
		}
	}
	return workfile.PartialOutline(run.Workflow.GetName(), entries, records)
}

func (c *fileDiff) describeRows(e *workfile.Entry, l *listDiff) {
	say := func(format string, args ...any) { c.rows = append(c.rows, e.Name+": "+fmt.Sprintf(format, args...)) }
	file := e.Rows.File
	if g := l.added; g.count > 0 {
		noun := "new ID"
		if e.Each.ID == "" {
			noun = "new row"
		}
		say("%s has %s %s; use --add-rows to add them to the run", file, english.Count(g.count, noun), g.names())
	}
	for _, line := range l.droppable() {
		say("%s; the run keeps them, unless you use --drop-rows", line)
	}
	if l.alreadySent > 0 {
		say("the files no longer select %s that the run has already processed", english.Count(l.alreadySent, "row"))
	}
	if g := l.groups[rows.Bad]; g != nil {
		say("%s now has %s %s; the run keeps the old values", file, english.Count(g.count, "bad row"), g.names())
	}
	if g := l.changed; g.count > 0 {
		say("%s has %s %s; the run keeps the old values and attachments", file, english.Count(g.count, "changed row"), g.names())
	}
	if len(l.NewColumns) > 0 {
		say("%s has columns that the run does not have: %s", file, strings.Join(l.NewColumns, ", "))
	}
	if len(l.GoneColumns) > 0 {
		say("%s no longer has these columns, which the run has: %s", file, strings.Join(l.GoneColumns, ", "))
	}
	c.needsReplace = c.needsReplace || l.changed.count+len(l.NewColumns)+len(l.GoneColumns) > 0
}

// describeReaders says what becomes of the files that the run's jobs read. They are not compared.
func (r *fileRun) describeReaders(c *fileDiff, run *report.Run) {
	for _, reader := range run.Readers {
		entry := reader.Batch.GetPath()
		job := reader.Job
		switch {
		case job.GetState() == heddlev1.State_STATE_SUCCEEDED:
			c.hasReadFiles = true
			readAt := when.Show(job.GetStartedAt().AsTime(), r.now)
			c.uncompared = append(c.uncompared, fmt.Sprintf("%s already read %s (%s), and keeps that version of the file and its lists; "+
				"later edits to them are not shown here", entry, job.GetName(), readAt))
		case r.movedFileNote(reader) != "":
			c.edits = append(c.edits, r.movedFileNote(reader))
		case !hasEnded(run.Workflow.GetState()):
			c.notes = append(c.notes, fmt.Sprintf("%s has not read %s yet, and will use the latest version of that file and its lists when it starts", entry, job.GetName()))
		}
	}
}

// limitNotes says how the file's limits differ from the engine's. They belong to no run.
func (r *fileRun) limitNotes(ctx context.Context) (notes []string) {
	missing, _, err := r.missingLimits(ctx, r.e, r.file.Limits)
	if err != nil {
		notes = strings.Split(err.Error(), "\n")
	}
	for _, l := range missing {
		notes = append(notes, fmt.Sprintf("the limit %s is in the file, but not in the engine; to create it: %s", l.GetMatch(), r.commandLine(limittext.Command(&heddlev1.Limit{}, l))))
	}
	return notes
}

// summaryLines returns the lines that say what has changed, without the way to replace the run.
func (c *fileDiff) summaryLines() (lines []string) {
	switch {
	case c.hasDifferences():
		lines = append(lines, "the files have changed, but the run keeps using the original version:")
	case len(c.uncompared) > 0:
		lines = append(lines, "no changes were found, but the comparison is incomplete:")
	default:
		lines = append(lines, "nothing has changed: the run has the same jobs, arguments and rows as this file")
	}
	for _, group := range [][]string{c.edits, c.rows, c.uncompared} {
		for _, line := range group {
			lines = append(lines, "  "+line)
		}
	}
	return append(lines, c.notes...)
}

// nextSteps says how the edits can take effect, and how a run that is paused or has failed can continue.
func (r *fileRun) nextSteps(ctx context.Context, run *report.Run, c *fileDiff) (lines []string) {
	id := r.shortID(run.ID)
	switch state := run.Workflow.GetState(); {
	case state == heddlev1.State_STATE_SUCCEEDED:
		lines = append(lines, "the run has finished, and nothing runs again; to start over, give the `once` key a new value, or use: "+r.commandLine("delete", id))
	case hasEnded(state) && slices.ContainsFunc(r.file.Lists(), func(e *workfile.Entry) bool { return hasEditedArguments(run, e) }):
		lines = append(lines, "the run finished without success, and a retry would send the original version, not your edits")
	case hasEnded(state):
		offer := "the run finished without success; to continue it without repeating what has succeeded: " + r.retryOffer(ctx, r.e, node{run.ID, wholeRun})
		lines = append(strings.Split(offer, "\n"), "with a new `once` key, or after heddle delete, the whole workflow would run again")
	case run.Workflow.GetPaused():
		lines = append(lines, "the run is paused; to resume it: "+r.commandLine("resume", id))
	}
	switch {
	case c.replaceWasRefused:
	case c.begunJob == "" && !isOpenAndUpToDate(run, c):
		lines = append(lines, "the run has sent nothing, so --replace can restart it from the current files")
	case c.begunJob != "" && len(c.edits) > 0 && c.needsOnlyCorrection(run):
		lines = append(lines, r.correctionAdvice(run))
	case c.begunJob != "" && c.needsReplace:
		lines = append(lines, cannotReplaceError(c.begunJob).Error())
	}
	return lines
}

// previewJoin says, for a command that changes no run, what the file would do to the run that holds its key.
// isStale is set if that run may send something else than the files show.
func (r *fileRun) previewJoin(ctx context.Context) (lines []string, isStale bool, err error) {
	id, err := r.findKeyHolder(ctx)
	if err != nil || id == "" {
		return nil, false, err
	}
	lines = []string{fmt.Sprintf("the run %s already has the key %q, so this file would attach to that run instead of starting a new one", r.shortID(id), r.file.Once)}
	var c *fileDiff
	run, err := r.loadRun(ctx, r.e, id)
	if err == nil {
		c, err = r.compare(ctx, run)
	}
	switch {
	case err != nil:
		return append(lines, fmt.Sprintf("cannot compare the files with the run: %v", err)), true, ctx.Err()
	case r.replace && canCorrect(run, c):
		r.staysPaused = true
		if obstacle := r.correctRun(ctx, run, c); obstacle != nil {
			return []string{"--replace would be refused: " + obstacle.Error()}, true, ctx.Err()
		}
		return nil, false, nil
	case r.replace && c.begunJob == "" && !isOpenAndUpToDate(run, c):
		if obstacle := r.checkDeletable(ctx, run); obstacle != nil {
			return slices.Concat(lines, c.summaryLines(), []string{"--replace would be refused: " + obstacle.Error()}), true, ctx.Err()
		}
		lines[0] = fmt.Sprintf("the run %s has sent nothing, so --replace would delete it and submit this file", r.shortID(id))
		return append(lines, c.summaryLines()...), false, nil
	}
	return slices.Concat(lines, c.summaryLines(), r.nextSteps(ctx, run, c)), c.hasDifferences() || len(c.uncompared) > 0, nil
}

// warnIfStale warns if the mails of --try, which come from the files, may differ from those of the existing run.
func (r *fileRun) warnIfStale(ctx context.Context) error {
	lines, isStale, err := r.previewJoin(ctx)
	if isStale {
		r.sayf("warning: these emails are rendered from the current files; the existing run may send different ones")
		r.sayLines(lines)
	}
	return err
}

// hasEditedArguments reports whether the template of an entry with rows differs from the one in a run.
func hasEditedArguments(run *report.Run, e *workfile.Entry) bool {
	lists := listsOf(run, e.Path())
	return len(lists) > 0 && len(e.ArgumentDifferences(&lists[0].Record)) > 0
}

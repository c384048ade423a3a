package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/limittext"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// changes is how the files differ from the run that holds their key.
type changes struct {
	// edits are about the workflow file and what it inserts, and rows about the lists.
	edits, rows []string
	// unknown says what could not be compared. notes are neither differences nor doubts.
	unknown, notes []string
	// needsReplace is set if there is a difference that neither --add-rows nor --drop-rows removes.
	needsReplace bool
	// begun names a job of the run that may have done its work. If empty, the run has sent nothing.
	begun string
	// wasRefused is set once the command has said why the files cannot replace the run.
	wasRefused bool
	// outline is that of the run.
	outline *workfile.Outline
}

func (c *changes) differ() bool { return len(c.edits)+len(c.rows) > 0 }

// rowsNamed is how many rows a line names.
const rowsNamed = 3

// rowGroup is the rows of a list that differ in one way.
type rowGroup struct {
	count, unsent int
	first         []string
}

func (g *rowGroup) add(row workfile.Row, unsent bool) {
	g.count++
	if unsent {
		g.unsent++
	}
	switch {
	case g.count == rowsNamed+1:
		g.first = append(g.first, "...")
	case g.count > rowsNamed:
	case row.ID == "":
		g.first = append(g.first, "row "+number(row.Number))
	default:
		g.first = append(g.first, row.ID)
	}
}

func (g *rowGroup) names() string { return "(" + strings.Join(g.first, ", ") + ")" }

// listChanges is how one list differs from the run.
type listChanges struct {
	*workfile.RowComparison
	added, changed, gone rowGroup
	leftOut              map[string]*rowGroup // by reason
}

func (l *listChanges) take(line account.Line, current workfile.Row) {
	change := l.Of(line.List.List, line.Row, current)
	if line.Status == account.LeftOut {
		return
	}
	unsent := line.Status != account.Succeeded && line.Status != account.Dismissed
	switch change.Change {
	case workfile.Unchanged:
	case workfile.Changed:
		l.changed.add(line.Row, unsent)
	case workfile.Gone:
		l.gone.add(line.Row, unsent)
	case workfile.NowLeftOut:
		if l.leftOut[change.Reason] == nil {
			l.leftOut[change.Reason] = &rowGroup{}
		}
		l.leftOut[change.Reason].add(line.Row, unsent)
	}
}

// compare reads the lists, and holds them and the file against a run. Any other use of the lists has to read them again.
func (r *fileRun) compare(ctx context.Context, run *account.Run) (*changes, error) {
	c, lists := &changes{notes: r.limitNotes(ctx)}, map[string]*listChanges{}
	check := r.listCheck()
	check.Tell = func(string) {}
	for _, e := range r.file.Lists() {
		var ofRun []*workfile.List
		for _, l := range listsOf(run, e.Name) {
			ofRun = append(ofRun, l.List)
		}
		comparison, err := check.Compare(ctx, e, ofRun)
		if err != nil {
			c.unknown = append(c.unknown, fmt.Sprintf("cannot compare the rows of %s: %v", e.Name, err))
			continue
		}
		lists[e.Name] = &listChanges{RowComparison: comparison, leftOut: map[string]*rowGroup{}}
	}
	var outline *workfile.Outline
	var entries []string
	err := run.Each(ctx, false, func(line account.Line) error {
		if line.Job == nil {
			return nil
		}
		if c.begun == "" && hasBegun(line.Job) {
			c.begun = jobInWords(line.Job)
		}
		if line.Job.GetBatch() == 0 {
			entries = append(entries, line.Job.GetName())
		}
		if line.List == nil && outline == nil {
			outline = workfile.OutlineOf(line.Job.GetOptions().GetHeaders())
		} else if line.List != nil && lists[line.List.Name()] != nil {
			current, err := run.CurrentRow(ctx, line)
			if err != nil {
				return err
			}
			lists[line.List.Name()].take(line, current)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if outline == nil {
		outline = partialOutline(run, entries)
		c.unknown = append(c.unknown, "cannot compare options, after, sleeps, questions and the arguments of jobs without rows: the run does not say what its file had, as is usual for a run of an earlier release")
	}
	c.outline, c.edits = outline, r.file.Differences(outline)
	c.needsReplace = len(c.edits) > 0
	r.describeReaders(c, run)
	c.notes = append(c.notes, r.unservedReaders(ctx, r.e, run.ID)...)
	for _, e := range r.file.Lists() {
		l := lists[e.Name]
		if l == nil {
			continue
		}
		if !r.addRows { // which counts them itself
			if err := l.EachNew(func(row workfile.Row) { l.added.add(row, true) }); err != nil {
				return nil, err
			}
		}
		c.describeRows(e, l)
	}
	return c, nil
}

// partialOutline describes a run by what it shows. jobs are the names of those that are in no batch.
func partialOutline(run *account.Run, jobs []string) *workfile.Outline {
	names := jobs
	for _, b := range run.Workflow.GetBatches() {
		if b.GetParent() == 0 {
			names = append(names, b.GetName())
		}
	}
	var entries []string
	for _, name := range names {
		if name != "" && !strings.Contains(name, ".") { // else it was added later
			entries = append(entries, name)
		}
	}
	var records []*workfile.Record
	for _, l := range run.Lists {
		if l.Batch.GetParent() == 0 {
			records = append(records, &l.Record)
		}
	}
	return workfile.PartialOutline(run.Workflow.GetName(), entries, records)
}

func (c *changes) describeRows(e *workfile.Entry, l *listChanges) {
	say := func(format string, args ...any) { c.rows = append(c.rows, e.Name+": "+fmt.Sprintf(format, args...)) }
	file := e.Rows.File
	if g := l.added; g.count > 0 {
		noun := "new id"
		if e.Each.ID == "" {
			noun = "new row"
		}
		say("%s has %s; only --add-rows adds them to the run %s", file, workfile.Count(g.count, noun), g.names())
	}
	if g := l.gone; g.count > 0 {
		say("%s no longer has %s %s; %s", file, workfile.Count(g.count, "row"), g.names(), g.wayToDrop())
	}
	for _, reason := range [][2]string{{workfile.Hidden, "hidden"}, {workfile.Where, "where"}, {workfile.Excepted, "except"}, {workfile.Marked, "heddle_status"}} {
		if g := l.leftOut[reason[0]]; g != nil {
			say("%s now leaves out %s %s; %s", reason[1], workfile.Count(g.count, "row"), g.names(), g.wayToDrop())
		}
	}
	if g := l.leftOut[workfile.Bad]; g != nil {
		say("%s now has %s %s; the run keeps the old cells", file, workfile.Count(g.count, "bad row"), g.names())
	}
	if g := l.changed; g.count > 0 {
		say("%s has %s %s; the run keeps the old cells and attachments", file, workfile.Count(g.count, "changed row"), g.names())
	}
	if len(l.NewColumns) > 0 {
		say("%s has columns that the run does not have: %s", file, strings.Join(l.NewColumns, ", "))
	}
	if len(l.GoneColumns) > 0 {
		say("%s no longer has these columns of the run: %s", file, strings.Join(l.GoneColumns, ", "))
	}
	c.needsReplace = c.needsReplace || l.changed.count+len(l.NewColumns)+len(l.GoneColumns) > 0
}

func (g *rowGroup) wayToDrop() string {
	if g.unsent == 0 {
		return "the run has done that work already"
	}
	return "the run keeps them, unless --drop-rows leaves out the " + number(g.unsent) + " not yet done"
}

// describeReaders says what becomes of the files that the run's jobs read. They are not compared.
func (r *fileRun) describeReaders(c *changes, run *account.Run) {
	for _, reader := range run.Readers {
		entry, job := reader.Batch.GetPath(), reader.Job
		switch {
		case job.GetState() == heddlev1.State_STATE_SUCCEEDED:
			readAt := when.Show(job.GetStartedAt().AsTime(), r.now)
			c.unknown = append(c.unknown, fmt.Sprintf("%s has read %s (%s), and keeps it and its lists as they were then; they are not compared", entry, job.GetName(), readAt))
		case r.movedFile(reader) != "":
			c.edits = append(c.edits, r.movedFile(reader))
		case !hasEnded(run.Workflow.GetState()):
			c.notes = append(c.notes, fmt.Sprintf("%s has not read %s yet, and will read it and its lists as they are then", entry, job.GetName()))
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
		notes = append(notes, fmt.Sprintf("the limit %s is in the file, but not in the engine; to create it: %s", l.GetMatch(), r.command(limittext.Command(&heddlev1.Limit{}, l))))
	}
	return notes
}

// report returns the lines that say what has changed, without the way to replace the run.
func (c *changes) report() (lines []string) {
	switch {
	case c.differ():
		lines = append(lines, "the files differ from the run, which keeps what it began with:")
	case len(c.unknown) > 0:
		lines = append(lines, "what can be compared has not changed, but:")
	default:
		lines = append(lines, "nothing has changed: the run has the entries, the arguments and the rows of this file")
	}
	for _, group := range [][]string{c.edits, c.rows, c.unknown} {
		for _, line := range group {
			lines = append(lines, "  "+line)
		}
	}
	return append(lines, c.notes...)
}

// waysOut says how the edits can take effect, and how a run that stands still can continue.
func (r *fileRun) waysOut(run *account.Run, c *changes) (lines []string) {
	id := r.short(run.ID)
	switch state := run.Workflow.GetState(); {
	case state == heddlev1.State_STATE_SUCCEEDED:
		lines = append(lines, "it has ended, and nothing runs again; to start afresh, change once, or use: "+r.command("delete", id))
	case hasEnded(state) && slices.ContainsFunc(r.file.Lists(), func(e *workfile.Entry) bool { return len(editsOfArguments(run, e)) > 0 }):
		lines = append(lines, "it has ended without success, and a retry would send what the run began with, not your edits")
	case hasEnded(state):
		lines = append(lines, "it has ended without success; to continue it without repeating what has succeeded: "+r.command("retry", id),
			"with another once, or after heddle delete, all of it would run again")
	case run.Workflow.GetPaused():
		lines = append(lines, "it is paused; to let it continue: "+r.command("resume", id))
	}
	switch {
	case c.wasRefused:
	case c.begun == "" && !isCurrent(run, c):
		lines = append(lines, "the run has sent nothing, so --replace can start it anew from the files as they are now")
	case c.begun != "" && c.needsReplace:
		lines = append(lines, r.cannotReplace(run, c.begun).Error())
	}
	return lines
}

// previewJoin says, for a command that changes no run, what the file would do to the run that holds its key.
// isStale is set if that run may send something else than the files show.
func (r *fileRun) previewJoin(ctx context.Context) (lines []string, isStale bool, err error) {
	id, err := r.holder(ctx)
	if err != nil || id == "" {
		return nil, false, err
	}
	lines = []string{fmt.Sprintf("the run %s already has the key %q, so this file would only join it", r.short(id), r.file.Once)}
	var c *changes
	run, err := r.loadRun(ctx, r.e, id)
	if err == nil {
		c, err = r.compare(ctx, run)
	}
	switch {
	case err != nil:
		return append(lines, fmt.Sprintf("cannot compare the files with the run: %v", err)), true, ctx.Err()
	case r.replace && c.begun == "" && !isCurrent(run, c):
		if obstacle := r.mayForget(ctx, run); obstacle != nil {
			return slices.Concat(lines, c.report(), []string{"--replace would be refused: " + obstacle.Error()}), true, ctx.Err()
		}
		lines[0] = fmt.Sprintf("the run %s has sent nothing, so --replace would delete it and submit this file", r.short(id))
		return append(lines, c.report()...), false, nil
	}
	return slices.Concat(lines, c.report(), r.waysOut(run, c)), c.differ() || len(c.unknown) > 0, nil
}

// warnIfStale is for --try, whose mails are those of the files.
func (r *fileRun) warnIfStale(ctx context.Context) error {
	lines, isStale, err := r.previewJoin(ctx)
	if isStale {
		r.tell("warning: these mails are made from the files, and the run that exists may send others\n%s", strings.Join(lines, "\n"))
	}
	return err
}

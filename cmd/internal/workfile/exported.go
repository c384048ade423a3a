package workfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// A list may be the export of an earlier run. What that run has left out, the next one leaves out too.

// The columns of an export that say what has become of a row, and the words in them.
const (
	statusColumn  = "heddle_status"
	errorColumn   = "heddle_error"
	doubtColumn   = "heddle_doubt"
	listColumn    = "heddle_list"
	statusLeftOut = "left out"
	// LeftOutElsewhere begins the error of a row whose person was left out of another list. The name of that list follows.
	LeftOutElsewhere = rows.LeftOutLater + ": in "
	// leftOutByOtherRow is why a row stays out if another row with its id was left out during its run.
	leftOutByOtherRow = rows.LeftOutLater + ": another row of the export says so"
)

// exportMarks has the ids that an export has left out for the sake of the person. The export of a chain has
// one row for each letter, and only some of those may say so.
type exportMarks struct {
	later, excepted map[string]bool // by Identity
	// inDoubt are the rows that get a job although their work may have been done. keptOut are those that get none
	// because their person was left out of another list.
	inDoubt, keptOut namedRows
}

// namedRows counts rows, and keeps the names of the first ones.
type namedRows struct {
	count int
	first []string
}

func (n *namedRows) add(from tableRow, row rows.Row) {
	n.count++
	if n.count <= faultsShown {
		n.first = append(n.first, cmp.Or(row.ID, from.Where()))
	}
}

func (n *namedRows) text() string {
	names := strings.Join(n.first, ", ")
	if n.count > len(n.first) {
		names += ", …"
	}
	return fmt.Sprintf("%s (%s)", english.Count(n.count, "row"), names)
}

func isMarked(row tableRow) bool { return rows.Fold(row.Get(statusColumn)) == statusLeftOut }

// isStillDue reports whether a row is this entry's own unfinished job, and its person was left out only of another list.
// The earlier run would have done that job, so this one does too.
func (l *listReader) isStillDue(row tableRow) bool {
	return strings.HasPrefix(row.Get(errorColumn), LeftOutElsewhere) && row.Get(listColumn) == l.Path() &&
		slices.Contains([]string{"failed", "cancelled", "skipped", "open"}, rows.Fold(row.Get(statusColumn)))
}

// readMarks reads the whole list ahead if its first row shows that it is an export.
func (l *listReader) readMarks(first tableRow) error {
	if l.marks != nil {
		return nil
	}
	l.marks = &exportMarks{later: map[string]bool{}, excepted: map[string]bool{}}
	if first.Get(statusColumn) == "" || l.Each.ID == "" {
		return nil
	}
	for row, err := range readTable(l.Each.File, l.readOptions) {
		if err != nil {
			return err
		}
		switch id, why := rows.Identity(row.Get(l.Each.ID)), row.Get(errorColumn); {
		case id == "", l.isStillDue(row):
		case strings.HasPrefix(why, rows.LeftOutLater): // The row itself may have succeeded before.
			l.marks.later[id] = true
		case isMarked(row) && strings.HasSuffix(why, rows.ListedInExcept):
			l.marks.excepted[id] = true
		}
	}
	return nil
}

// wasDoneEarlier matches the error of a row that where has left out because a still earlier run has dealt with it.
var wasDoneEarlier = regexp.MustCompile(`(?i)\b` + statusColumn + ` is "(succeeded|dismissed)"`)

// whyMarked says why an export keeps a row out, or returns an empty text. A where that asks for the rows that were
// left out gets those that were bad or not kept, since somebody may have corrected them.
func (l *listReader) whyMarked(from tableRow, row rows.Row) string {
	why := from.Get(errorColumn)
	if l.isStillDue(from) {
		why = ""
	}
	isForPerson := strings.HasPrefix(why, rows.LeftOutLater) || strings.HasSuffix(why, rows.ListedInExcept)
	isAskedFor := l.Each.hasStarted || slices.ContainsFunc(l.Each.where, func(c condition) bool { return rows.Fold(c.Column) == statusColumn && !c.Not })
	switch {
	case isMarked(from) && isForPerson, from.Get(statusColumn) != "" && strings.HasPrefix(why, rows.LeftOutLater):
		return why // An export of this run then says the same.
	case isMarked(from) && wasDoneEarlier.MatchString(why) && !l.Each.hasStarted:
		return why
	case len(l.marks.later) > 0 && l.marks.later[rows.Identity(row.ID)]:
		return leftOutByOtherRow
	case isMarked(from) && !isAskedFor:
		return "an earlier run has left it out: " + why
	}
	return ""
}

// noticeDoubt notes a row that gets a job although the earlier run may have done its work. A row that has succeeded in
// another entry is there for new work.
func (l *listReader) noticeDoubt(from tableRow, row rows.Row) {
	isForNewWork := rows.Fold(from.Get(statusColumn)) == "succeeded" && from.Get(listColumn) != l.Path()
	if from.Get(doubtColumn) != "" && !isForNewWork {
		l.marks.inDoubt.add(from, row)
	}
}

// noticeKeptOut notes a row that gets no job only because its person was left out of another list.
func (l *listReader) noticeKeptOut(from tableRow, row rows.Row, why string) {
	if !isMarked(from) && (why == leftOutByOtherRow || strings.HasPrefix(why, LeftOutElsewhere)) {
		l.marks.keptOut.add(from, row)
	}
}

// warningsOfExport names the rows that noticeDoubt and noticeKeptOut have noted.
func (l *listReader) warningsOfExport() (warnings []string) {
	if l.marks == nil {
		return nil
	}
	if rows := l.marks.inDoubt; rows.count > 0 {
		warnings = append(warnings, fmt.Sprintf("%s would run again, although the column %s says that the earlier run may have done the work; to prevent that, delete these rows from %s",
			rows.text(), doubtColumn, l.Rows.File))
	}
	if rows := l.marks.keptOut; rows.count > 0 {
		warnings = append(warnings, fmt.Sprintf("skipping %s, because the earlier run excluded the same people from another job; to include someone, clear the column %s in their rows of %s",
			rows.text(), errorColumn, l.Rows.File))
	}
	return warnings
}

// noticeExceptedEarlier warns of the first row that gets a job although except has kept its id from another letter.
// The export does not say whether that person has bought or has unsubscribed.
func (l *listReader) noticeExceptedEarlier(row rows.Row) {
	if len(l.marks.excepted) == 0 || len(l.Each.except) > 0 || !l.marks.excepted[rows.Identity(row.ID)] {
		return
	}
	l.Rows.Warnings = append(l.Rows.Warnings, fmt.Sprintf(
		`%s will be processed, although another row of %s shows that a suppression list excluded that ID; add your unsubscribe list to "except"`, row.ID, l.Rows.File))
	l.marks.excepted = nil
}

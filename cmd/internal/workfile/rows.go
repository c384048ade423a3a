package workfile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/sdk/table"
)

// Rows are the checked rows of an entry. They are kept in temporary files until File.Close.
type Rows struct {
	rows.List
	// Jobs is the number of rows that get a job, and Samples are the first three of them.
	Jobs    int
	Samples []rows.Row
	// Faults describes the first bad rows. LeftOut[Bad] counts all of them.
	Faults []string
	// Warnings are about what is allowed, but is probably not meant.
	Warnings []string
	// Known is the number of rows for which the run already has a job. They are not counted as read. Moved is the
	// first one that is known by its number but has other cells, or 0.
	Known, Moved int

	numbers map[rows.Digest]int32    // of the rows that have a job
	results []*placeholder.Ref       // that read the result of a row
	places  map[rows.Digest]rowPlace // nil until rowPlaces is called

	// addressColumn is what the list calls the column of addresses, if the file calls it otherwise.
	addressColumn string

	except        *suppression
	whereCells    cellCounts
	kept, records spool
	pending       []json.RawMessage // the rows of the next record
	pendingBytes  int
}

const (
	samples     = 3
	faultsShown = 20
	// recordBytes is when a record of rows that were left out is full.
	recordBytes = 128 << 10
)

// ReadRows reads and checks the list of an entry. It leaves out bad rows: whether that is acceptable is up to the
// caller. Rows that are known are passed over.
func (e *Entry) ReadRows(ctx context.Context, known *Known) error {
	conflicts := e.newConflicts()
	if err := e.readOnce(ctx, known, conflicts); err != nil {
		return err
	}
	if conflicts.concernEarlierRows {
		conflicts.rewind()
		if err := e.readOnce(ctx, known, conflicts); err != nil {
			return err
		}
	}
	e.Rows.Except = e.Rows.except.counts()
	e.Rows.Warnings = slices.Concat(e.Rows.Warnings, e.idleValues(), e.Rows.except.warnings())
	return e.Rows.flush()
}

func (e *Entry) readOnce(ctx context.Context, known *Known, conflicts *conflicts) error {
	e.Rows.close()
	e.Rows = &Rows{List: rows.List{Entry: e.Name, Kind: e.Kind, File: filepath.Base(e.Each.File), ID: e.Each.ID, LeftOut: map[string]int{}}, whereCells: cellCounts{}}
	e.Rows.ShowsCells = e.showsCells()
	worker, err := e.rehearse(e.template(), true)
	if err != nil {
		return err
	}
	l := listReader{Entry: e, known: known, seen: map[rows.Digest]int32{}, places: map[string]int{}, worker: worker, conflicts: conflicts, inOneLine: e.cellsInOneLine()}
	e.Rows.numbers, e.Rows.results = l.seen, e.rowResults()
	l.readOptions, l.spellings = l.options(), map[string]spelling{}
	check := func(used map[string]string) error { return e.check(worker, rows.Row{Used: used}) }
	for row, err := range l.checkAhead(readTable(e.Each.File, l.readOptions), check) {
		if err == nil {
			err = errors.Join(ctx.Err(), l.take(row))
		}
		if err != nil {
			return err
		}
	}
	e.Rows.Warnings = append(e.Rows.Warnings, l.warningsOfExport()...)
	if l.held.count > 0 {
		e.Rows.Warnings = append(e.Rows.Warnings, fmt.Sprintf("recheck will hold %s that may be on the suppression list (except); %s", l.held.text(), l.firstDoubt))
	}
	return l.readExcept(tableRow{}) // The list may have no rows.
}

// columnsIn returns the columns that supply the addresses in some arguments of the entry's emails.
func (e *Entry) columnsIn(arguments ...string) (columns []string) {
	e.args.Each(func(path []string, ref *placeholder.Ref) {
		if e.Kind == "smtp" && ref.Source == placeholder.Row && !ref.InName && slices.Contains(arguments, path[0]) {
			columns = append(columns, ref.Field)
		}
	})
	return columns
}

// recipientColumns returns the columns that the entry's mails go to: those in to or, without one, in cc or bcc.
func (e *Entry) recipientColumns() []string {
	if e.isSeriesList() {
		return e.file.columnsOfSeries((*Entry).recipientColumns)
	}
	if to := e.columnsIn("to"); len(to) > 0 {
		return to
	}
	return e.columnsIn("cc", "bcc")
}

// copyColumns returns the columns in cc and bcc that are not recipientColumns.
func (e *Entry) copyColumns() []string {
	if e.isSeriesList() {
		return e.file.columnsOfSeries((*Entry).copyColumns)
	}
	if len(e.columnsIn("to")) == 0 {
		return nil
	}
	return e.columnsIn("cc", "bcc")
}

// listReader is one call of ReadRows.
type listReader struct {
	*Entry
	known  *Known
	worker *rehearsal
	cells  []*placeholder.Ref
	seen   map[rows.Digest]int32 // the numbers of the rows that have a job
	places map[string]int        // in List.Columns

	spellings map[string]spelling // by foldedID
	conflicts *conflicts

	readOptions table.Options
	marks       *exportMarks // nil before the first row
	// warnedOfTags has the columns of where in which a cell has had several values.
	warnedOfTags []string

	// inOneLine are the cells in html that have had no line break so far.
	inOneLine         []*placeholder.Ref
	warnedOfExtraCell bool
	warnedOfRoundedID bool

	// held are the rows that recheck will hold, and firstDoubt is the reason for the first of them.
	held       namedRows
	firstDoubt string
}

func (l *listReader) options() table.Options {
	o := l.Each.options
	need := func(column string) {
		if column != "" && !slices.ContainsFunc(o.Columns, func(c string) bool { return rows.Fold(c) == rows.Fold(column) }) {
			o.Columns = append(o.Columns, column)
		}
	}
	need(l.Each.ID)
	for _, c := range l.Each.where {
		need(c.Column)
	}
	for _, ref := range l.refs() {
		if ref.Source == placeholder.Row {
			l.cells = append(l.cells, ref)
			need(ref.Field)
		}
	}
	return o
}

func (l *listReader) take(next listRow) error {
	from := next.tableRow
	list, row := l.Rows, l.row(from, next.used)
	if from.Hidden && l.Each.hidden == "" {
		return fmt.Errorf(`%s: %s is hidden, perhaps by a filter; add hidden: skip or hidden: use under "each"`, l.Each.File, from.Where())
	}
	if err := l.readMarks(from); err != nil {
		return err
	}
	list.addressColumn = from.found
	l.notice(from, row)
	if err := l.readExcept(from); err != nil {
		return err
	}
	excepted := list.except.judge(from.Get)
	identity := row.IdentityDigest()
	reason, why := rows.Bad, l.whyAmbiguous(from, row)
	if why == "" {
		if l.isKnown(row, identity) {
			l.conflicts.noteKnown(from, row)
			list.Known++
			return nil
		}
		reason, why = l.judge(next, &row, identity, excepted)
	}
	if reason == "" {
		line := placeholder.JSON(row)
		if len(line) <= maxRow {
			l.seen[identity] = int32(row.Number)
			l.conflicts.noteKept(from, row)
			if excepted.doubt != "" {
				l.held.add(from, row)
				l.firstDoubt = cmp.Or(l.firstDoubt, excepted.doubt)
			}
			l.noticeExceptedEarlier(row)
			l.noticeDoubt(from, row)
			list.Read, list.Jobs = list.Read+1, list.Jobs+1
			if list.Jobs <= samples {
				list.Samples = append(list.Samples, row)
			}
			return list.kept.add(line)
		}
		reason, why = rows.Bad, fmt.Sprintf("the row has %d bytes; the limit is %d", len(line), maxRow)
	}
	if l.known.leftOut != nil && l.known.leftOut[row.ContentDigest()] {
		return nil
	}
	if reason == rows.Bad && len(list.Faults) < faultsShown {
		list.Faults = append(list.Faults, fmt.Sprintf("%s: %s: %s", l.Each.File, from.Where(), why))
	}
	row.Why, row.Used, row.Digest = why, nil, ""
	return list.leaveOut(reason, row)
}

// readExcept reads the suppression lists, once the first row has shown the columns of the list.
func (l *listReader) readExcept(first tableRow) (err error) {
	if l.Rows.except != nil {
		return nil
	}
	l.Rows.except, err = readSuppression(l.exclusion(), l.Rows.Columns)
	if err != nil || len(l.Each.except) == 0 || l.Rows.Columns == nil {
		return err
	}
	return l.Rows.except.checkCanMatch(first.Get(l.Each.ID))
}

// isKnown reports whether a row already has a job or a run. It notes the first row that has moved.
func (l *listReader) isKnown(row rows.Row, identity rows.Digest) bool {
	if l.known.hasID != nil && row.ID != "" && l.known.hasID(row.ID) {
		return true
	}
	was, ok := l.known.jobs[identity]
	if !ok || row.ID == "" && l.Each.ID != "" {
		return false
	}
	if is := row.ContentDigest(); l.Each.ID == "" && l.Rows.Moved == 0 && was != [4]byte(is[:]) {
		l.Rows.Moved = row.Number
	}
	return true
}

// original returns a cell of a row as it was before an export protected it from spreadsheets.
func original(from tableRow, cell string) string {
	if strings.Contains(cell, "'") && from.Get(statusColumn) != "" {
		return rows.OriginalCell(cell)
	}
	return cell
}

// notice counts the cells that where looks at, and warns of the first row that may not look as it should.
func (l *listReader) notice(from tableRow, row rows.Row) {
	for _, c := range l.Each.where {
		cell := original(from, from.Get(c.Column))
		l.Rows.whereCells.add(c, cell)
		if value := c.valueAmong(cell); value != "" && !c.Not && !slices.Contains(l.warnedOfTags, c.Column) {
			l.warnedOfTags = append(l.warnedOfTags, c.Column)
			l.Rows.Warnings = append(l.Rows.Warnings, from.Where()+" is excluded: "+c.unclearCell(cell, value))
		}
	}
	if !l.warnedOfRoundedID && !l.isSeriesList() && isRounded(row.ID) {
		l.warnedOfRoundedID = true
		l.Rows.Warnings = append(l.Rows.Warnings, from.Where()+": "+whyRounded(row.ID, l.Each.ID))
	}
	if from.ExtraCell && !l.warnedOfExtraCell {
		l.warnedOfExtraCell = true
		last := len(row.Cells) - 1
		l.Rows.Warnings = append(l.Rows.Warnings, fmt.Sprintf(
			"the lines of %s have more cells than its header, so a column name may be missing; check that %q on %s belongs in the column %q",
			l.Rows.File, clip(row.Cells[last], 40), from.Where(), l.Rows.Columns[last]))
	}
	l.inOneLine = slices.DeleteFunc(l.inOneLine, func(ref *placeholder.Ref) bool {
		hasBreak := strings.Contains(row.Used[ref.Cell()], "\n")
		if hasBreak {
			l.Rows.Warnings = append(l.Rows.Warnings, fmt.Sprintf(
				"%s has a line break in the column %q, which html shows as a space; to keep it, write ${row.%[2]s|lines}", from.Where(), ref.Field))
		}
		return hasBreak
	})
}

// keepsBreaks matches HTML in which line breaks may show by themselves.
var keepsBreaks = regexp.MustCompile(`(?i)<pre\b|white-space\s*:\s*pre`)

// cellsInOneLine returns the placeholders whose line breaks a mail's html would lose.
func (e *Entry) cellsInOneLine() (refs []*placeholder.Ref) {
	if e.Kind != "smtp" || keepsBreaks.Match(e.rawArgs) {
		return nil
	}
	e.args.Each(func(path []string, ref *placeholder.Ref) {
		isNew := !slices.ContainsFunc(refs, func(known *placeholder.Ref) bool { return known.Cell() == ref.Cell() })
		if path[0] == "html" && ref.Source == placeholder.Row && !ref.Lines && !ref.Raw && !ref.URL && isNew {
			refs = append(refs, ref)
		}
	})
	return refs
}

// row copies a row. The objects of JSON Lines may bring new columns at any time.
func (l *listReader) row(from tableRow, used map[string]string) rows.Row {
	row := rows.Row{Number: from.Number, Cells: make([]string, len(l.Rows.Columns)), Used: used}
	if l.Each.ID != "" {
		row.ID = original(from, from.Get(l.Each.ID))
	}
	taken := make([]bool, len(row.Cells))
	for name, value := range from.All() {
		at, ok := l.places[name]
		for n, first := 2, name; ok && taken[at]; n++ { // two columns have one name
			name = fmt.Sprintf("%s %d", first, n)
			at, ok = l.places[name]
		}
		if !ok {
			at, l.places[name] = len(row.Cells), len(row.Cells)
			l.Rows.Columns, row.Cells, taken = append(l.Rows.Columns, name), append(row.Cells, ""), append(taken, false)
		}
		row.Cells[at], taken[at] = original(from, value), true
	}
	for _, column := range l.Rows.Columns { // A corrected template may use any of them.
		l.addShown(used, from, column)
	}
	return row
}

// usedCells returns the cells that placeholders name.
func (l *listReader) usedCells(from tableRow) map[string]string {
	used := make(map[string]string, len(l.cells))
	for _, ref := range l.cells {
		if ref.Shown {
			used[ref.Cell()] = original(from, from.Shown(ref.Field))
		} else {
			used[ref.Cell()] = original(from, from.Get(ref.Field))
		}
		l.addShown(used, from, ref.Field)
	}
	return used
}

// judge returns why a row gets no job, as a reason and in words. Both are empty if it gets one.
func (l *listReader) judge(next listRow, row *rows.Row, identity rows.Digest, excepted exceptVerdict) (reason, why string) {
	from := next.tableRow
	if from.Hidden && l.Each.hidden == "skip" {
		return rows.Hidden, "the row is hidden"
	}
	if why, err := whyNotKept(l.Each.where, from); err != nil {
		return rows.Bad, err.Error()
	} else if why != "" {
		l.conflicts.noteNotKept(*row, l.seen[identity] != 0)
		return rows.Where, why
	}
	if l.Each.ID != "" {
		if err := from.CellError(l.Each.ID); err != nil {
			return rows.Bad, err.Error()
		} else if row.ID == "" {
			return rows.Bad, fmt.Sprintf("the id in the column %q is empty", l.Each.ID)
		} else if why := l.conflicts.whySameNumber(from, *row); why != "" {
			return rows.Bad, why
		} else if excepted.why != "" {
			return rows.Excepted, excepted.why
		} else if l.isSeriesList() && isRounded(row.ID) { // It would pass for a new row, and hide those that are rounded alike.
			return rows.Bad, whyRounded(row.ID, l.Each.ID)
		}
	}
	if why := l.whyMarked(from, *row); why != "" {
		l.noticeKeptOut(from, *row, why)
		return rows.Marked, why
	}
	if l.Kind == "smtp" && len(l.file.Dead) > 0 && l.file.Dead[rows.Identity(row.ID)] && l.isLetterToItsID() {
		return rows.Dead, "the mail server has refused an earlier mail of the run to this address"
	}
	if excepted.doubt != "" && !l.Rechecks() {
		return rows.Bad, excepted.doubt
	}
	if why := l.conflicts.whyWithdrawn(from, *row); why != "" {
		return rows.Bad, why
	}
	for _, ref := range l.cells {
		if err := from.CellError(ref.Field); err != nil {
			return rows.Bad, err.Error()
		}
	}
	files, err := l.filesOf(*row)
	if err != nil {
		return rows.Bad, err.Error()
	}
	row.Digest = digestWith(*row, files)
	if !next.isCheckedAhead {
		next.checkErr = l.check(l.worker, withFiles(*row, files))
	}
	if err := cmp.Or(l.checkEarlierJobs(*row), next.checkErr); err != nil {
		return rows.Bad, err.Error()
	}
	reason = rows.Bad
	if l.isSeriesList() { // people sign up twice
		reason = rows.Repeated
	}
	if first, ok := l.seen[identity]; ok {
		return reason, fmt.Sprintf("the id %q is also on %s", row.ID, placeLike(from, first))
	}
	if why := l.conflicts.whyRepeated(from); why != "" {
		return reason, why
	}
	return "", ""
}

func (r *Rows) leaveOut(reason string, row rows.Row) error {
	r.Read++
	r.LeftOut[reason]++
	row.Reason = reason
	line := placeholder.JSON(row)
	if len(line) > maxRow { // its beginning says which one it was
		row.ID, row.Why = clip(row.ID, 200), clip(row.Why, 1000)
		for i, cell := range row.Cells {
			row.Cells[i] = clip(cell, maxRow/6/len(row.Cells))
		}
		line = placeholder.JSON(row)
	}
	r.pending = append(r.pending, line)
	r.pendingBytes += len(line)
	if r.pendingBytes >= recordBytes {
		return r.flush()
	}
	return nil
}

func (r *Rows) flush() error {
	if len(r.pending) == 0 {
		return nil
	}
	line := placeholder.JSON(map[string]any{"left_out": r.pending})
	r.Records, r.pending, r.pendingBytes = r.Records+1, nil, 0
	return r.records.add(line)
}

func (r *Rows) close() {
	if r != nil {
		r.kept.close()
		r.records.close()
	}
}

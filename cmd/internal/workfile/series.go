package workfile

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/english"
)

// Series is what a file with each at its top has. Such a file is run once for each row of a list that grows: a job
// reads the list, and starts a run for each row whose key is free. docs/series.md describes it.
type Series struct {
	// list is an entry without a job. It reads the rows for the entries in users.
	list *Entry
}

// series reads the each at the top of a file. It comes before the entries, which depend on it.
func (r *reader) series(at map[string]*yaml.Node) {
	if at["each"] == nil {
		return
	}
	f, earlierUses := r.file, len(r.uses)
	list := &Entry{Name: f.Name, file: f, at: at["each"], Each: r.each(at["each"]), rawArgs: []byte("{}")}
	list.args, _ = placeholder.ParseArgs("", list.rawArgs) // an empty object has no mistake
	f.Series, f.Under = &Series{list: list}, ""            // each row's run has the entries at its top
	if r.byJob {                                           // else the name has been checked
		r.checkNameOfRun(at["name"])
	}
	if maxBytes := bounds.Text - len(series.ReadingSuffix); len(f.Name) > maxBytes {
		r.fault(at["name"], "name has %d bytes; the limit for a series is %d", len(f.Name), maxBytes)
	}
	if list.Each.ID == "" {
		r.fault(at["each"], "a series identifies rows by ID; name the ID column, such as each: {file: people.csv, id: email}")
	}
	r.checkListIsFixed(r.uses[earlierUses:])
	if at["once"] != nil {
		r.fault(at["once"], "a series already runs only once for each row; remove the once key")
	}
	if !skipsOverlaps(f.Schedule) {
		r.fault(at["schedule"], "%s", overlapAdvice)
	}
}

// checkListIsFixed refuses inputs that choose the list of a series. A row would pass for the one with its id in another list.
func (r *reader) checkListIsFixed(uses []use) {
	for _, u := range uses {
		if u.ref.Source == placeholder.Input && (u.what == "file" || u.what == "sheet") {
			u.place.Text = fmt.Sprintf("%s: an input cannot choose the %s of a series, because the series runs only once for each row ID, even across different lists; "+
				"give each list its own workflow file with a unique name", u.ref, u.what)
			r.mistakes = append(r.mistakes, u.place)
		}
	}
}

const overlapAdvice = `the schedule of a series needs the overlap policy "skip", or an unanswered approval would go unnoticed; remove the overlap key`

func skipsOverlaps(s *heddlev1.Schedule) bool {
	return s.GetOverlap() == heddlev1.Overlap_OVERLAP_UNSPECIFIED || s.GetOverlap() == heddlev1.Overlap_OVERLAP_SKIP
}

// checkSeriesEntries refuses the entries that the run of a row cannot have.
func (r *reader) checkSeriesEntries() {
	f := r.file
	if f.Series == nil {
		return
	}
	f.Series.list.users = f.Entries
	for _, e := range f.Entries {
		if e.IsReadWhenDue() {
			r.checkRecheck(e, f.Series.list.Each)
		}
		switch {
		case e.Each != nil:
			r.fault(e.Each.at, `the file has a top-level "each", so %s already runs for every row; remove "each" from that entry`, e.Name)
		case e.Run != nil:
			r.fault(e.at, "a series cannot run another file; move that file's jobs into this file")
		case e.Wait.GetUntil() != nil:
			r.fault(e.at, "%s: in a series, sleep needs a duration such as 3d, because each row starts at a different time", e.Name)
		}
	}
}

// isAlarm reports whether the entry starts only if something has gone wrong. In a series, such an entry must not
// depend on the files, since they may be the cause.
func (e *Entry) isAlarm() bool {
	return len(e.After) > 0 && !slices.ContainsFunc(e.After, func(p Parent) bool { return p.On&outcomes["succeeded"] != 0 })
}

// IsReadWhenDue reports whether the entry is a job of a series that is made only when its time has come, from the
// files as they are then.
func (e *Entry) IsReadWhenDue() bool { return e.file.Series != nil && e.Kind != "" && !e.isAlarm() }

// IDColumn returns the one spelling of the name of the column with a series' ids.
func (f *File) IDColumn() string { return rows.Fold(f.Series.list.Each.ID) }

// isSeriesList reports whether the entry stands for the each at the top of a file.
func (e *Entry) isSeriesList() bool { return e.users != nil }

// cellsOfUsers returns the placeholders for which the list of a series is read.
func (e *Entry) cellsOfUsers() (refs []*placeholder.Ref) {
	for _, user := range e.users {
		refs = append(refs, slices.DeleteFunc(user.refs(), func(ref *placeholder.Ref) bool { return !isCell(ref) })...)
	}
	return refs
}

// columnsOfSeries returns the columns that a function gives for any job of a series.
func (f *File) columnsOfSeries(of func(*Entry) []string) (columns []string) {
	for _, e := range f.Entries {
		if e.IsReadWhenDue() {
			columns = append(columns, of(e)...)
		}
	}
	slices.Sort(columns)
	return slices.Compact(columns)
}

// reading returns the file that a command submits or schedules in place of a series. Its one entry runs the series'
// file, so a worker reads that anew each time.
func (f *File) reading(inputs map[string]string) (*File, error) {
	if f.Path == "-" {
		return nil, f.Series.list.mistake("a series cannot be read from standard input, " +
			"because a worker rereads the file each time it checks for new rows; save it to a file, and pass the path instead of -")
	}
	path, err := filepath.Abs(f.Path)
	if err != nil {
		return nil, err
	}
	reading := &File{Path: f.Path, Name: f.Name + series.ReadingSuffix, Tenant: f.Tenant, Schedule: f.Schedule, readAt: f.readAt}
	e := &Entry{Name: "rows", Kind: placeholder.RunKind, Run: &Run{File: path, isOwnFile: true}, file: reading, at: f.Series.list.at}
	if first := slices.IndexFunc(f.Entries, (*Entry).IsReadWhenDue); first >= 0 { // a worker must be there
		if queue, isWhole := f.Entries[first].knownBeginning(f.Entries[first].queue); isWhole && queue != "" {
			e.queue = placeholder.Text{{Literal: queue}}
		}
	}
	literal := func(text string) string { return strings.ReplaceAll(text, "${", "$${") }
	args := RunArgs{File: literal(path), Under: e.Name, URL: "${run.url}", Inputs: map[string]string{}}
	for name, value := range inputs {
		args.Inputs[name] = literal(value)
	}
	e.rawArgs, reading.Entries = placeholder.JSON(args), []*Entry{e}
	e.args, err = placeholder.ParseArgs(e.Kind, e.rawArgs)
	return reading, err
}

// OnlyReadsSeries reports whether the file stands for one with each at its top. Running it twice repeats nothing.
func (f *File) OnlyReadsSeries() bool {
	return len(f.Entries) == 1 && f.Entries[0].Run != nil && f.Entries[0].Run.isOwnFile
}

// checkSeriesAhead refuses a chain whose series would lose rows, and gives its schedule the overlap policy of a series.
func (f *File) checkSeriesAhead() error {
	firstOfName := map[string]*Entry{}
	for _, e := range f.AllEntries() {
		if e.Run == nil || e.Run.Ahead == nil || e.Run.Ahead.Series == nil {
			continue
		}
		name := e.Run.Ahead.Name
		if first := firstOfName[name]; first != nil && first.Run.File != e.Run.File {
			return e.mistake("%s and %s both define the series %s, so a row that is in both lists would start in only one of them; give each series a unique name",
				filepath.Base(first.Run.File), filepath.Base(e.Run.File), name)
		}
		if !skipsOverlaps(f.Schedule) {
			return e.mistake("%s: %s", e.Name, overlapAdvice)
		}
		if f.Schedule != nil && !f.OnlyReadsSeries() { // the engine does not see a series in a nested file
			f.Schedule.Overlap = heddlev1.Overlap_OVERLAP_SKIP
		}
		firstOfName[name] = e
	}
	return nil
}

// readSeries checks a series with all rows of its list, as if they were new. A bad row is only a warning, since it
// keeps no other row from starting.
func (c ListCheck) readSeries(ctx context.Context, f *File) error {
	if err := f.Check(); err != nil {
		return err
	}
	list := f.Series.list
	if err := list.ReadRows(ctx, &Known{}); err != nil {
		return err
	}
	c.tellAll(f.SeriesNotes())
	for _, fault := range list.Rows.Faults {
		c.Tell("warning: row will not start: " + fault)
	}
	var sample []rows.Row
	failing := 0
	err := f.EachRow(func(row rows.Row) error {
		fault := f.checkRow(row)
		if fault == nil && sample == nil {
			sample = []rows.Row{row}
		}
		if fault != nil {
			failing++
		}
		if fault != nil && failing <= faultsShown {
			c.Tell(fmt.Sprintf("warning: %s: row %d would fail: %v", list.Rows.File, row.Number, fault))
		}
		return ctx.Err()
	})
	if failing > faultsShown {
		c.Tell("warning: and " + english.Count(failing-faultsShown, "more row"))
	}
	for _, e := range f.Entries {
		e.Rows = &Rows{List: list.Rows.List, Samples: sample}
	}
	err = errors.Join(err, c.checkLetters(f))
	if f.hasOnlyWhereToStopLetters() {
		c.Tell(fmt.Sprintf(`warning: %s: "where" only selects which rows start, so a later change in the column %s does not stop a row's emails; `+
			`to stop them, add recheck: true under "each"`, f.Name, list.Each.where[0].Column))
	}
	return err
}

// hasOnlyWhereToStopLetters reports whether a series sends other mails than receipts, and has a where but neither except nor recheck.
func (f *File) hasOnlyWhereToStopLetters() bool {
	each := f.Series.list.Each
	return len(each.where) > 0 && len(each.except) == 0 && each.recheck == recheckUnstated && slices.ContainsFunc(f.Entries, func(e *Entry) bool {
		return e.isListOfMails() && !e.SendsReceipts() && len(e.recipientColumns()) > 0
	})
}

func (c ListCheck) tellAll(lines []string) {
	for _, line := range lines {
		c.Tell(line)
	}
}

// SeriesNotes says what the last reading of a series' list has found.
func (f *File) SeriesNotes() (notes []string) {
	rows := f.Series.list.Rows
	var terms []string
	if rows.Known > 0 {
		terms = append(terms, english.Number(rows.Known)+" known")
	}
	if leftOut := rows.Read - rows.Jobs; leftOut > 0 {
		terms = append(terms, fmt.Sprintf("%s left out (%s)", english.Number(leftOut), Reasons(rows.LeftOut)))
	}
	line := fmt.Sprintf("%s: %s has %s", f.Name, rows.File, english.Count(rows.Known+rows.Read, "row"))
	if terms != nil {
		line += fmt.Sprintf(" = %s + %s more", strings.Join(terms, " + "), english.Number(rows.Jobs))
	}
	notes = append(notes, line)
	for _, matched := range rows.Except {
		notes = append(notes, fmt.Sprintf("%s: except %s", f.Name, ExceptText(matched)))
	}
	for _, warning := range rows.Warnings {
		notes = append(notes, fmt.Sprintf("warning: %s: %s", f.Name, warning))
	}
	return notes
}

// checkRow returns why an entry of a series would fail for a row.
func (f *File) checkRow(row rows.Row) error {
	for _, e := range f.Entries {
		var err error
		if e.Wait != nil {
			_, err = e.waitingFor(row)
		} else {
			_, err = e.checkSeriesJob(row)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", e.Name, err)
		}
	}
	return nil
}

// SampleRows returns the rows with which the entry is shown and tried, and whether they are rows of a list.
func (e *Entry) SampleRows() (samples []rows.Row, areOfList bool) {
	switch {
	case e.file.Series != nil:
		return e.Rows.Samples, e.IsReadWhenDue()
	case e.Each != nil:
		return e.Rows.Samples, true
	}
	return []rows.Row{{}}, false
}

// standInRow returns a row that has the name of each cell in brackets. It is empty outside a series.
func (e *Entry) standInRow() rows.Row {
	row := rows.Row{Used: map[string]string{}}
	for _, ref := range e.refs() {
		if isCell(ref) && e.file.Series != nil {
			row.Used[ref.Cell()] = "[row." + ref.Field + "]"
		}
	}
	return row
}

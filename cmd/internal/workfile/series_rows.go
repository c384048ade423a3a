package workfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// SeriesID returns the one spelling of an id in a series. A spreadsheet may save 0042 as 42 next time, so these are one row.
func SeriesID(id string) string {
	return cmp.Or(rows.PlainNumber(id), rows.Identity(strings.TrimSpace(id)))
}

// RowHash returns the hash by which a series remembers the row with an id.
func RowHash(name, id string) string { return series.Row(name, SeriesID(id)) }

// RowHashes reads the list of a series, and returns the hashes of all rows that have an id.
func (f *File) RowHashes(ctx context.Context) (hashes []string, err error) {
	awaitWriter(ctx, f.Series.list.Each.File, 0)
	seen := map[string]bool{}
	err = f.Series.list.ReadRows(ctx, &Known{hasID: func(id string) bool {
		if hash := RowHash(f.Name, id); !seen[hash] {
			seen[hash], hashes = true, append(hashes, hash)
		}
		return true
	}})
	return hashes, err
}

// ReadNewRows reads the list again, and keeps the rows with these hashes unless the file leaves them out. It returns
// how many it has kept.
func (f *File) ReadNewRows(ctx context.Context, isNew map[string]bool) (int, error) {
	list := f.Series.list
	if err := list.ReadRows(ctx, &Known{hasID: func(id string) bool { return !isNew[RowHash(f.Name, id)] }}); err != nil {
		return 0, err
	}
	return list.Rows.Jobs, nil
}

// BadRows returns how many rows of the last reading can have no run, such as those without an id, and describes the first.
func (f *File) BadRows() (int, []string) {
	list := f.Series.list.Rows
	return list.LeftOut[rows.Bad], list.Faults
}

// KnownRows returns how many rows of the last reading were not new.
func (f *File) KnownRows() int { return f.Series.list.Rows.Known }

// ListName returns the name of the file with the list of a series, once that has been read.
func (f *File) ListName() string { return f.Series.list.Rows.File }

// EachRow calls do with each row that the last reading has kept.
func (f *File) EachRow(do func(rows.Row) error) error {
	list := f.Series.list.Rows
	read := list.kept.reader()
	for range list.Jobs {
		var row rows.Row
		if err := read(&row); err != nil {
			return err
		}
		row.Columns = list.Columns
		for cell, text := range row.Used {
			if !strings.Contains(cell, "|shown") { // also those of addShown
				continue
			}
			if row.Shown == nil {
				row.Shown = map[string]string{}
			}
			row.Shown[cell] = text
		}
		if err := do(row); err != nil {
			return err
		}
	}
	return nil
}

// writingPause is how long a file that looks half written must have been left alone before it counts as whole.
const writingPause = 2 * time.Second

// awaitWriter waits while a program may be writing a file: the file ends in the middle of a line, or has shrunk below its
// earlier size. Half an address could pass for a new row, and half a suppression list would exclude too few.
func awaitWriter(ctx context.Context, path string, earlierSize int64) {
	const maxWaits = 30
	for range maxWaits {
		info, err := os.Stat(path)
		if err != nil || time.Since(info.ModTime()).Abs() >= writingPause || (info.Size() >= earlierSize && hasLineEnd(path, info.Size())) {
			return
		}
		if pace.Sleep(ctx, writingPause) != nil {
			return
		}
	}
}

// hasLineEnd reports whether a file ends with a line break, or with a zero byte as UTF-16 and workbooks do.
func hasLineEnd(path string, size int64) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	last, _ := io.ReadAll(io.NewSectionReader(file, max(size-1, 0), 1))
	return bytes.ContainsAny(last, "\n\r\x00")
}

// errNotListed means that a list does not have a row.
var errNotListed = errors.New("the list no longer has the row")

// BadRowError means that an entry cannot be made for a row until somebody corrects the row or the file.
type BadRowError struct{ error }

// checkedRowFor returns the row from which the job of an entry is made. That is the row as it was when its run started.
// If that one is bad, or lacks a column, it is the row as the list has it now. If except leaves the row out, that is in its Why.
func (e *Entry) checkedRowFor(ctx context.Context, stored rows.Row) (rows.Row, error) {
	checked := func(row rows.Row, err error) (rows.Row, error) {
		if err == nil && row.Why == "" {
			_, err = e.checkSeriesJob(row)
		}
		return row, err
	}
	row, storedErr := checked(e.storedRowFor(stored))
	if storedErr == nil {
		return row, nil
	}
	row, err := checked(e.listedRowFor(ctx, stored))
	if errors.Is(err, errNotListed) {
		err = storedErr
	}
	if errors.As(err, new(BadRowError)) {
		err = fmt.Errorf("%w; fix the row in the list and retry the job; if the row's ID was wrong, correct the ID and run \"heddle give-up\" on this run instead", err)
	}
	return row, err
}

// canHoldRow reports whether the job of a series' entry waits by itself while its row is in doubt.
func (e *Entry) canHoldRow() bool { return e.file.SeriesRechecks() && placeholder.Ready(e.Kind) }

// storedRowFor returns a row of a series with the cells that an entry uses, as they were when the row started.
func (e *Entry) storedRowFor(row rows.Row) (rows.Row, error) {
	cell := cellsOf(row.Columns, row)
	except, err := readSuppression(e.file.Series.list.exclusion(), row.Columns)
	if err != nil {
		return row, err
	}
	switch verdict := except.judge(cell); {
	case verdict.why != "":
		return rows.Row{Why: rows.ExceptedWhenDue}, nil
	case verdict.doubt != "" && !e.canHoldRow():
		return row, errors.New(verdict.doubt)
	}
	row.Used = map[string]string{}
	for _, ref := range e.refs() {
		if !isCell(ref) {
			continue
		}
		text, isShown := row.Shown[ref.Cell()]
		if !isShown {
			text = cell(ref.Field)
		}
		if storedColumnAt(row.Columns, ref.Field) < 0 || spreadsheetError.MatchString(text) {
			return row, fmt.Errorf("the row started without a value in the column %q, and the list has none for it now; add it to the list", ref.Field)
		}
		row.Used[ref.Cell()] = text
	}
	row.Shown = nil
	return row, nil
}

// listedRowFor is storedRowFor with the cells that the list has now.
func (e *Entry) listedRowFor(ctx context.Context, stored rows.Row) (row rows.Row, err error) {
	list, each := *e.file.Series.list, *e.file.Series.list.Each
	each.where, each.hidden = nil, "use" // they only say which rows start
	each.hasStarted = true
	if !e.canHoldRow() {
		each.recheck = recheckNothing
	}
	list.Each, list.Rows, list.users = &each, nil, []*Entry{e}
	defer func() { list.Rows.close() }()
	id := SeriesID(stored.ID)
	switch err := list.ReadRows(ctx, &Known{hasID: func(other string) bool { return SeriesID(other) != id }}); {
	case err != nil:
		return row, err
	case list.Rows.LeftOut[rows.Excepted]+list.Rows.LeftOut[rows.Marked] > 0:
		return rows.Row{Why: rows.ExceptedWhenDue}, nil
	case list.Rows.Jobs == 0:
		return row, errNotListed
	}
	row = list.Rows.Samples[0]
	row.ID, row.Number, row.Columns = stored.ID, stored.Number, list.Rows.Columns
	return row, nil
}

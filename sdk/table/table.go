// Package table reads tables as people save them: delimited text such as CSV
// and TSV, JSON Lines, and Excel workbooks (.xlsx). It finds out the format,
// the encoding, the delimiter, the sheet and the row with the column names.
// Where a file can be read in two ways, it does not guess but returns an error
// that says where the problem is and which option settles it.
//
// Rows are read one at a time, so a text file may be of any size. Of a
// workbook, the texts are kept in memory while it is read.
//
// The package starts no goroutine. It depends on the standard library and
// golang.org/x/text only, and package sdk does not depend on it.
package table

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"unicode"
)

// Options of Read. The zero value reads most files. Errors call the options by
// the names of command line flags, such as header-row.
type Options struct {
	// Columns that the caller needs. The first row that has all their names is
	// the header, so a title or export details above it do no harm. Without
	// Columns, the header is the first row that is not empty.
	//
	// Names are compared without regard to letter case and blanks around them.
	Columns []string

	// Delimiter between the cells of a text file: a single character, or "tab".
	// Default: comma, semicolon, tab or vertical bar, whichever fits.
	Delimiter string

	// Encoding of a text file that has no byte order mark, by its name on the
	// web, such as "windows-1252" or "shift_jis". Default: UTF-8 or UTF-16.
	Encoding string

	// Sheet of a workbook. Default: the visible sheet that has the Columns, or
	// the only one with anything in it.
	Sheet string

	// HeaderRow is the number of the row with the column names, as Row.Number
	// counts them. Default: see Columns. JSON Lines have no header.
	HeaderRow int

	// StrictWidth refuses a line that would have Row.OddWidth, with its number.
	StrictWidth bool

	// Ragged says that lines may leave out empty cells at their end. Then only a
	// line with too many cells has an odd width. So a line that has lost a
	// delimiter passes too, with its later values in the wrong columns.
	//
	// A last line that is short and has no line end is refused with any options,
	// because the file may be cut off.
	Ragged bool

	// AllowCellErrors returns the rows of a workbook in which a cell has no
	// value, and leaves it to you to ask Row.CellError. By default, such a cell
	// in one of the Columns is refused. Without Columns, a formula that has no
	// result is refused in any column.
	AllowCellErrors bool
}

// Row is one row of a table. Empty rows, repeats of the header and the totals
// row of a table in a workbook are not rows.
type Row struct {
	// Number of the row in the file, from 1: in a workbook, the number that a
	// spreadsheet program shows; in a text file, the line on which it starts.
	Number int
	// Hidden tells that the workbook does not show the row, often because of a
	// filter.
	Hidden bool
	// OddWidth tells that the line has more or fewer cells than the header, so
	// its values may be in the wrong columns. A delimiter that ends nearly all
	// lines, or only the header, does not count. Rows of workbooks and JSON Lines
	// never have an odd width.
	OddWidth bool
	// ExtraCell tells that the line, like nearly all others, ends with an empty
	// cell for which the header has no place. Some programs write such lines. But
	// the header may also lack a name, and then later columns are shifted.
	ExtraCell bool

	header  *header
	cells   []string
	details []detail
}

// Get returns the value in the column, without the blanks around it. It is
// empty if the cell is empty or the table has no such column: name the columns
// that you need in Options.Columns, then Read makes sure that they are there.
//
// Values are text as it was typed: 007 stays 007. From a workbook, a date comes
// as 2006-01-02 or 2006-01-02T15:04:05, a time as 15:04:05, and a formula as
// the result that was saved with it. Numbers come without currency signs,
// percent signs and thousands separators: 25% is 0.25. But a format that makes
// an identifier of a whole number is applied, as in INV-00042. A cell that is
// merged over several rows has its value in each of them that has a value of
// its own.
func (r Row) Get(column string) string {
	i, known := r.find(column)
	if !known {
		return ""
	}
	return r.cells[i]
}

// Shown returns the value in the column as the workbook shows it, such as
// $19.90, 25% or 1 May 2024. For a text file, it is the same as Get.
//
// A workbook leaves some things to the computer that opens it. Shown uses a
// point before decimals and commas between thousands. It writes a date as Get
// does if the format is the computer's own, or has names in another language
// than English.
func (r Row) Shown(column string) string {
	i, known := r.find(column)
	if !known {
		return ""
	}
	if text, ok := detailOf(r.details, i).shown(); ok {
		return trim(text)
	}
	return r.cells[i]
}

// CellError returns an error if the cell in the column has no value: it holds
// an error such as #N/A, or a formula that was saved without its result. Such
// errors are also found in text that a spreadsheet program has exported. An
// empty cell is not an error. The message names the column, but not the row.
func (r Row) CellError(column string) error {
	i, known := r.find(column)
	if !known {
		return nil
	}
	f := detailOf(r.details, i).fault
	if f == noFault && isErrorText(r.cells[i]) {
		f = failed
	}
	if f == noFault {
		return nil
	}
	return fmt.Errorf("column %q: %s", r.header.names[i], f.explain(r.cells[i]))
}

// find returns the number of the cell in a column.
func (r Row) find(column string) (cell int, known bool) {
	if r.header == nil {
		return 0, false
	}
	cell, known = r.header.index[column]
	if !known {
		cell, known = r.header.index[plain(column)]
	}
	return cell, known
}

// All returns the columns that have a name, in the file's order, and the row's
// value in each.
func (r Row) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for i, value := range r.cells {
			if name := r.header.names[i]; name != "" && !yield(name, value) {
				return
			}
		}
	}
}

// Where returns the row's place as a message names it: "line 7" of a text
// file, "row 7" of a workbook.
func (r Row) Where() string {
	if r.header == nil {
		return fmt.Sprintf("row %d", r.Number)
	}
	return r.header.place(r.Number)
}

// Read returns the rows of a file. An error is the last thing that a loop over
// them gets. Each loop opens the file, and closes it at its end.
func Read(path string, o Options) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		f, err := os.Open(path)
		if err != nil {
			yield(Row{}, err)
			return
		}
		defer f.Close()
		for row, err := range ReadFrom(f, o) {
			if err != nil {
				err = fmt.Errorf("%s: %w", path, err)
			}
			if !yield(row, err) {
				return
			}
		}
	}
}

// ReadFrom is Read for input that is already open, such as os.Stdin. It can be
// looped over once. A workbook that does not come from a file on disk is first
// read into memory.
func ReadFrom(r io.Reader, o Options) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		rows, err := open(r, o)
		if err != nil {
			yield(Row{}, err)
			return
		}
		for row, err := range rows {
			if err != nil {
				row = Row{}
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// open finds out the format by the first bytes; file names often lie.
func open(r io.Reader, o Options) (iter.Seq2[Row, error], error) {
	in := bufio.NewReader(r)
	start, err := in.Peek(16)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(start, []byte("PK\x03\x04")):
		file, size, err := onDisk(r, in)
		if err != nil {
			return nil, err
		}
		return openWorkbook(file, size, o)
	}
	if err := refuseForeign(start); err != nil {
		return nil, err
	}
	return openText(in, o)
}

// onDisk returns the input for reading at any place, as a workbook needs it.
func onDisk(r io.Reader, in *bufio.Reader) (io.ReaderAt, int64, error) {
	if f, ok := r.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, info.Size(), nil
		}
	}
	all, err := io.ReadAll(in)
	return bytes.NewReader(all), int64(len(all)), err
}

// record is a row of the file before its cells belong to columns.
type record struct {
	number int
	hidden bool
	cells  []string
	// details of the cells of a workbook that have any.
	details []detail
	// unended tells that the text ends within this line.
	unended bool
}

func (r record) empty() bool {
	for _, cell := range r.cells {
		if cell != "" {
			return false
		}
	}
	return true
}

// trim removes blanks around a value, and what looks like none: the
// zero-width characters that come with text from web pages, and the NULs that
// fill the fields of old exports.
func trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool {
		return unicode.IsSpace(r) || r == 0 || r == '\u200B' || r == '\u2060' || r == '\uFEFF'
	})
}

package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/text/english"
)

// ownColumns are Heddle's columns in the export of a run or a series. They follow those of the lists.
var ownColumns = []string{"heddle_status", "heddle_attempts", "heddle_error", "heddle_doubt", "heddle_job", "heddle_list"}

// ownCells returns the cells for ownColumns.
func ownCells(l report.Line, attempts int32, list string) []string {
	return []string{l.Status, decimal(attempts), l.Error, l.Doubt, l.Job.GetId(), list}
}

// earlierPrefix renames a list's column that the export has too, as happens if the list is an earlier export.
const earlierPrefix = "earlier_"

// listColumns are the columns that an export takes from its lists.
type listColumns []string

// add adds those of a list's columns that are new, and returns the index of each. Lists that differ only in the letter
// case of a name share its column, since a reader of the table could not tell the two apart.
func (c *listColumns) add(names []string) (indexes []int) {
	for _, name := range names {
		if slices.Contains(ownColumns, name) {
			name = earlierPrefix + name
		}
		indexes = append(indexes, c.findOrAppend(name, indexes))
	}
	return indexes
}

// findOrAppend returns the index of a column with this name that is not among taken.
func (c *listColumns) findOrAppend(name string, taken []int) int {
	for i, column := range *c {
		if strings.EqualFold(column, name) && !slices.Contains(taken, i) {
			return i
		}
	}
	*c = append(*c, name)
	return len(*c) - 1
}

// arrange puts the cells of a row into their columns. indexes is what add has returned for the row's list.
func (c *listColumns) arrange(cells []string, indexes []int) []string {
	arranged := make([]string, len(*c), len(*c)+len(ownColumns))
	for i, cell := range cells[:min(len(cells), len(indexes))] {
		arranged[indexes[i]] = cell
	}
	return arranged
}

// renameClashes renames the columns that are among others, or that repeat an earlier column.
func (c *listColumns) renameClashes(others []string) {
	columns := *c
	for i := range columns {
		for slices.Contains(others, columns[i]) || slices.Index(columns, columns[i]) != i {
			columns[i] = earlierPrefix + columns[i]
		}
	}
}

const exportBufferBytes = 64 << 10

// exportWriter prints the rows of an export as CSV or, with --output json, as JSON Lines.
type exportWriter struct {
	columns []string
	isJSON  bool
	out     *bufio.Writer
	csv     output.CSVWriter
	// progress is nil unless the rows go to a file. Those that go to a pipe may end up on the terminal.
	progress *output.Progress
	written  int64
}

// rowsPerProgress is how many rows an export writes between two updates of its progress.
const rowsPerProgress = 1000

// newExportWriter begins a table. If the byte order mark or the header cannot be written, flush returns the error.
func (p *program) newExportWriter(columns []string, bom bool) *exportWriter {
	out := bufio.NewWriterSize(p.out, exportBufferBytes)
	w := &exportWriter{columns: columns, isJSON: p.format == output.JSON, out: out, csv: output.NewCSVWriter(out)}
	if isRegularFile(p.out.Writer) && !p.quiet {
		w.progress = p.progressLine()
	}
	if bom {
		_, _ = out.WriteString("\uFEFF")
	}
	if !w.isJSON {
		_ = w.csv.Write(columns)
	}
	return w
}

func isRegularFile(w io.Writer) bool {
	file, isFile := w.(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode().IsRegular()
}

func (w *exportWriter) write(cells []string) error {
	w.written++
	if w.progress != nil && w.written%rowsPerProgress == 0 {
		w.progress.Show(english.Count(w.written, "row") + " exported")
	}
	if w.isJSON {
		return writeJSONLine(w.out, w.columns, cells)
	}
	return w.csv.Write(cells)
}

func (w *exportWriter) flush() error {
	if w.progress != nil {
		w.progress.Clear()
	}
	return cmp.Or(w.csv.Flush(), w.out.Flush())
}

func writeJSONLine(out io.Writer, columns, cells []string) error {
	line := []byte{'{'}
	for i, name := range columns {
		value := []byte(cells[i])
		if name != "heddle_attempts" {
			value = placeholder.JSON(cells[i])
		}
		line = fmt.Appendf(line, "%s:%s,", placeholder.JSON(name), value)
	}
	_, err := out.Write(append(line[:len(line)-1], "}\n"...))
	return err
}

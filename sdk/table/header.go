package table

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// headRows is how many rows are searched for the header.
const headRows = 100

// header is the row with the names of the columns.
type header struct {
	number int
	names  []string       // by cell; "" is a column without a name
	index  map[string]int // the cell of each plain name

	sheet   bool // of a workbook, not a text file
	options Options
	// width is the number of cells that a line of delimited text should have.
	// It is 0 for other formats.
	width int
}

// plain is a name as names are compared.
func plain(name string) string {
	mayChange := func(r rune) bool { return r <= ' ' || r > '~' || ('A' <= r && r <= 'Z') }
	if !strings.ContainsFunc(name, mayChange) { // Get comes here in each row, for each column that the table lacks.
		return name
	}
	return norm.NFC.String(strings.ToLower(strings.Join(strings.Fields(trim(name)), " ")))
}

// newHeader takes the names from a row. If two columns share a name, the first
// one has it.
func newHeader(r record, sheet bool, o Options) *header {
	h := &header{number: r.number, names: r.cells, index: map[string]int{}, sheet: sheet, options: o}
	for i, name := range r.cells {
		if p := plain(name); p != "" {
			if _, taken := h.index[p]; !taken {
				h.index[p] = i
			}
		}
	}
	return h
}

// findHeader looks for the header in the first rows of a table.
func findHeader(head []record, o Options, sheet bool) (*header, error) {
	head = slices.DeleteFunc(slices.Clone(head), record.empty)
	if len(head) == 0 {
		return nil, errEmpty
	}
	if o.HeaderRow != 0 {
		at := slices.IndexFunc(head, func(r record) bool { return r.number == o.HeaderRow })
		if at < 0 {
			return nil, fmt.Errorf("the \"header-row\" option is %d, but that row is empty or too far from the top; the first non-empty row is %s",
				o.HeaderRow, newHeader(head[0], sheet, o).place(head[0].number))
		}
		head = head[at : at+1]
	}
	var best *header
	var missing []string
	for i, r := range head {
		h := newHeader(r, sheet, o)
		lacks := h.lacks(o.Columns)
		if len(lacks) == 0 {
			err := h.refuseTwins(o.Columns)
			if err == nil && o.HeaderRow == 0 && (!sheet || len(o.Columns) == 0) {
				err = h.refuseTitle(head[i:])
			}
			return h, err
		}
		if best == nil || len(lacks) < len(missing) {
			best, missing = h, lacks
		}
	}
	for i, name := range best.names {
		if problem := best.damage(name); problem != "" {
			return nil, best.at(best.number, i, problem)
		}
	}
	return nil, fmt.Errorf("there is no column %s; %s has %s. Rename the column in the file, or add a header row with the column names",
		list(missing), best.place(best.number), list(best.names))
}

var errEmpty = errors.New("the table is empty; it needs a header row with the column names")

// refuseTitle complains of a header with a single cell above wider rows: it may
// be a title, and then the names are further down.
func (h *header) refuseTitle(head []record) error {
	if filled(head[0]) > 1 {
		return nil
	}
	for _, r := range head[1:] {
		if len(h.options.Columns) > 0 && len(r.cells) == len(h.names) {
			r.cells = r.cells[h.named()-1:] // before it, the rows may be numbered
		}
		if filled(r) > 1 {
			wayOut := "set the \"header-row\" option to the number of the row with the column names"
			if !h.sheet {
				wayOut += "; if the table really has only one column, set the \"delimiter\" option to a character that the text does not contain"
			}
			return fmt.Errorf("%s has one cell, %s, but %s has %d; %s", h.place(h.number), list(h.names), h.place(r.number), filled(r), wayOut)
		}
	}
	return nil
}

func filled(r record) (n int) {
	for _, cell := range r.cells {
		if cell != "" {
			n++
		}
	}
	return n
}

// lacks returns the names that the header does not have.
func (h *header) lacks(columns []string) (missing []string) {
	for _, name := range columns {
		if _, has := h.index[plain(name)]; !has {
			missing = append(missing, name)
		}
	}
	return missing
}

// refuseTwins complains if two columns have a name that the caller needs.
func (h *header) refuseTwins(columns []string) error {
	for _, name := range columns {
		first := h.index[plain(name)]
		for i := first + 1; i < len(h.names); i++ {
			if plain(h.names[i]) == plain(name) {
				return fmt.Errorf("%s: columns %s and %s are both called %q; rename the one that you do not want to use",
					h.place(h.number), h.letter(first), h.letter(i), name)
			}
		}
	}
	return nil
}

// rows gives the cells below the header to their columns.
func (h *header) rows(records iter.Seq2[record, error]) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		again := newRepeats(h)
		for r, err := range records {
			if err != nil {
				yield(Row{}, err)
				return
			}
			if r.number <= h.number || r.empty() && !slices.ContainsFunc(r.details, h.misses) {
				continue
			}
			same, err := again.check(r)
			if err != nil {
				yield(Row{}, err)
				return
			}
			if !same && !yield(h.row(r)) {
				return
			}
		}
	}
}

// row checks a record and returns it as a row.
func (h *header) row(r record) (Row, error) {
	cells, err := h.fit(r)
	if err != nil {
		return Row{}, err
	}
	odd, err := h.checkWidth(r)
	extra := len(r.cells) == h.width && h.width > len(h.names)
	return Row{Number: r.number, Hidden: r.hidden, OddWidth: odd, ExtraCell: extra, header: h, cells: cells, details: r.details}, err
}

// fit returns as many cells as there are columns. A value outside of them is a
// remark in a workbook. In a text file it is more likely that a value was cut
// in two.
func (h *header) fit(r record) ([]string, error) {
	if !h.sheet {
		for i, cell := range r.cells {
			if problem := h.damage(cell); problem != "" {
				return nil, h.at(r.number, i, problem)
			}
			if cell != "" && h.strays(r, i) {
				return nil, h.at(r.number, i, fmt.Sprintf("%q is in a column without a name; put quotation marks around a value that contains the delimiter, or give the column a name", cell))
			}
		}
	}
	cells := r.cells
	for len(cells) < len(h.names) {
		cells = append(cells, "")
	}
	for _, d := range r.details {
		if !h.options.AllowCellErrors && h.misses(d) {
			return nil, h.at(r.number, d.column, d.fault.explain(cells[d.column]))
		}
	}
	return cells[:len(h.names)], nil
}

// misses reports whether the cell has no value although the caller needs one.
// An error such as #N/A shows itself to a caller that reads all columns; a
// formula without a result would look empty.
func (h *header) misses(d detail) bool {
	if d.fault == noFault || d.column >= len(h.names) || h.names[d.column] == "" {
		return false
	}
	if len(h.options.Columns) == 0 {
		return d.fault == uncalculated
	}
	return h.needs(d.column)
}

// needs reports whether the caller has named the column.
func (h *header) needs(cell int) bool {
	return slices.ContainsFunc(h.options.Columns, func(name string) bool { return plain(name) == plain(h.names[cell]) })
}

// at is an error in a cell.
func (h *header) at(number, cell int, problem string) error {
	column := h.letter(cell)
	if cell < len(h.names) && h.names[cell] != "" && h.damage(h.names[cell]) == "" {
		column = fmt.Sprintf("%q", h.names[cell])
	}
	return fmt.Errorf("%s, column %s: %s", h.place(number), column, problem)
}

func (h *header) place(number int) string {
	if h.sheet {
		return fmt.Sprintf("row %d", number)
	}
	return fmt.Sprintf("line %d", number)
}

// letter names a column as people see it: C in a workbook, 3 in text.
func (h *header) letter(cell int) string {
	if h.sheet {
		return letters(cell)
	}
	return fmt.Sprint(cell + 1)
}

func letters(cell int) (name string) {
	for n := cell + 1; n > 0; n = (n - 1) / 26 {
		name = string(rune('A'+(n-1)%26)) + name
	}
	return name
}

// list names a few things.
func list(names []string) string {
	const most = 12
	var quoted []string
	for _, name := range names {
		if name == "" {
			continue
		}
		if len(quoted) == most {
			quoted = append(quoted, "…")
			break
		}
		if r := []rune(name); len(r) > 40 {
			name = string(r[:40]) + "…"
		}
		quoted = append(quoted, fmt.Sprintf("%q", name))
	}
	return strings.Join(quoted, ", ")
}

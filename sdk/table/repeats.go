package table

import (
	"fmt"
	"slices"
	"strings"
)

// repeats finds a second header among the rows, as in a file that was joined
// from two exports.
type repeats struct {
	header *header
	// columns has the cell of each name. Its keys are quicker to make than plain
	// names, which matters as every cell of the file is looked up.
	columns map[string]int
	longest int
}

func newRepeats(h *header) *repeats {
	p := &repeats{header: h, columns: map[string]int{}}
	for _, name := range h.names {
		if i, named := h.index[plain(name)]; named {
			p.columns[quickName(name)], p.columns[plain(name)] = i, i
			p.longest = max(p.longest, len(name)+len(`""`))
		}
	}
	return p
}

// quickName also drops quotation marks: after the byte order mark of a second
// file, they have become part of the cell.
func quickName(cell string) string { return strings.ToLower(strings.Trim(cell, `"`)) }

// check reports whether a row is the same as the header. If it is another
// header, the rows below it would be misread, and check returns an error. One
// name proves nothing, since a list of words may contain the word "word".
func (p *repeats) check(r record) (same bool, err error) {
	h := p.header
	var few [8]int
	found := few[:0] // columns whose names are in the row
	for _, cell := range r.cells {
		if cell == "" || len(cell) > p.longest {
			continue
		}
		if i, known := p.columns[quickName(cell)]; known && !slices.Contains(found, i) {
			found = append(found, i)
		}
	}
	if len(found) < 2 {
		return false, nil
	}
	names := record{cells: h.names}
	if filled(r) == filled(names) && p.inPlace(r) {
		return true, nil
	}
	hasNeeded := len(h.options.Columns) > 0 && !slices.ContainsFunc(h.options.Columns, func(name string) bool {
		return !slices.Contains(found, h.index[plain(name)])
	})
	if n := len(found); n == len(h.index) || n == filled(r) || hasNeeded && n*2 > max(len(h.index), filled(r)) {
		return false, fmt.Errorf("%s is a second header, whose columns differ from %s in name or order: %s; "+
			"use the same columns in both headers, or save each table in a separate file",
			h.place(r.number), h.place(h.number), list(r.cells))
	}
	return false, nil
}

// inPlace reports whether each value of the row is the name of its column.
func (p *repeats) inPlace(r record) bool {
	for i, cell := range r.cells {
		if cell != "" && (i >= len(p.header.names) || plain(quickName(cell)) != plain(quickName(p.header.names[i]))) {
			return false
		}
	}
	return true
}

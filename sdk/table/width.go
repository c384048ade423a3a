package table

import (
	"fmt"
	"slices"
)

// named returns the number of cells up to the last column that has a name.
func (h *header) named() int {
	n := len(h.names)
	for n > 0 && h.names[n-1] == "" {
		n--
	}
	return n
}

// measure finds how many cells a line should have: as many as the header. But
// some programs end each line with a delimiter and not the header, or the other
// way round. So if nine of ten lines agree on a width that has room for all
// columns, that one counts. A single line that is too wide proves nothing.
func (h *header) measure(head []record) {
	h.width = len(h.names)
	lines, all := map[int]int{}, 0
	for _, r := range head {
		if r.number > h.number && !r.empty() {
			all++
			if surplus := (record{cells: r.cells[min(len(r.cells), h.width):]}); surplus.empty() {
				lines[len(r.cells)]++
			}
		}
	}
	for width, n := range lines {
		if n*10 >= all*9 && width >= h.named() && (n > 1 || width < h.width) {
			h.width = width
		}
	}
}

// checkWidth reports whether a line has an odd width, and refuses it if the
// caller wants that or the file seems to be cut off.
func (h *header) checkWidth(r record) (odd bool, err error) {
	if h.width == 0 || len(r.cells) == h.width {
		return false, nil
	}
	short := len(r.cells) < h.width
	var problem string
	switch {
	case short && r.unended:
		problem = ", and no final newline, so the file may be truncated; get the complete file or, if nothing is missing, add a newline"
	case short && h.options.Ragged:
		return false, nil
	case !h.options.StrictWidth:
		return true, nil
	case short:
		problem = "; add the missing delimiter, or set the \"ragged\" option if lines omit trailing empty cells (the option turns off this check, so values in the wrong column go undetected)"
	default:
		problem = "; put quotation marks around a value that contains the delimiter, or remove the extra delimiter"
	}
	cells, others := "cells", "the header has"
	if len(r.cells) == 1 {
		cells = "cell"
	}
	if h.width != len(h.names) {
		others = "the other lines have"
	}
	return true, fmt.Errorf("%s has %d %s where %s %d%s", h.place(r.number), len(r.cells), cells, others, h.width, problem)
}

// strays reports whether a value in this cell of a line belongs to no column.
// The first column may have no name, as the row numbers of pandas and R do. So
// may others before the last name, if the caller has said which row is the
// header; else the row may only name groups of columns. In a line that is not
// too wide, nothing can have been pushed there.
func (h *header) strays(r record, cell int) bool {
	if cell < len(h.names) && h.names[cell] != "" {
		return false
	}
	certain := len(h.options.Columns) > 0 || h.options.HeaderRow != 0
	return cell >= h.named() || len(r.cells) > h.width || !certain && slices.Contains(h.names[1:h.named()], "")
}

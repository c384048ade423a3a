package workfile

import (
	"slices"
	"strings"
)

// namedCell returns the position of the first cell that names the ID column or an address column. It returns -1 if there
// is none, or if the line cannot be the header of a table with several columns.
func (r *exceptReader) namedCell(line string) int {
	if !strings.ContainsAny(line, ",;\t|") || addressInLine.MatchString(line) {
		return -1
	}
	return slices.IndexFunc(betweenCells.Split(line, -1), func(cell string) bool {
		cell = trimCell(cell)
		return fold(cell) == fold(r.each.ID) || columnAt(r.addressColumns, cell) >= 0 || isAddressColumn(cell)
	})
}

// headerSearch finds a table's header among the lines of a suppression list. A header comes before every guess about a
// line, because a name such as "Order #" or "Time (UTC)" looks like an ID with a comment.
type headerSearch struct {
	// doubtfulCell is the named cell of a line that may also be prose, such as "42 # by phone, email", or 0. That line is a
	// header only if a later line has an address in the same cell.
	doubtfulCell int
}

// isFoundAt takes the next line and its namedCell, and reports whether the text has turned out to be a table.
func (s *headerSearch) isFoundAt(line string, named int) bool {
	if named < 0 && s.doubtfulCell == 0 {
		return false
	}
	cells := betweenCells.Split(line, -1)
	if named < 0 {
		return s.doubtfulCell < len(cells) && IsAddress(trimCell(cells[s.doubtfulCell]))
	}
	beginsWithNumber := PlainNumber(remark.ReplaceAllString(line, "")) != ""
	if named > 0 && (beginsWithNumber || strings.HasPrefix(cells[named], " ")) {
		s.doubtfulCell = named
		return false
	}
	return true
}

package table

import (
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// sheet is a worksheet. Its rows can be read more than once.
type sheet struct {
	book   *workbook
	name   string
	hidden bool
	part   string

	merged map[place]int // the last row of cells that are merged downwards
	totals []area        // the totals rows of the tables that the sheet declares
}

// place of a cell: its row, from 1, and its column, from 0.
type place struct{ row, column int }

// maxColumns of a sheet in all programs of today.
const maxColumns = 16384

// header finds the header in the first rows.
func (s *sheet) header(o Options) (*header, error) {
	if s.merged == nil {
		if err := errors.Join(s.readMerged(), s.readTotals()); err != nil {
			return nil, fmt.Errorf("the workbook is damaged: %w", err)
		}
	}
	var head []record
	above := map[int]held{}
	for r, err := range s.records {
		if err != nil {
			return nil, err
		}
		s.hold(r, above)
		fill(&r, above)
		if !r.empty() {
			head = append(head, r)
		}
		if len(head) == headRows {
			break
		}
	}
	return findHeader(head, o, true)
}

// cell as the sheet stores it.
type cell struct {
	column  int
	kind    string // the attribute t
	style   int
	value   string
	formula bool
	// stored tells that the cell has an element for its value, even an empty one.
	stored bool
}

// records reads the rows (iter.Seq2).
func (s *sheet) records(yield func(record, error) bool) {
	in, err := s.book.part(s.part)
	if err != nil {
		yield(record{}, fmt.Errorf("the workbook is damaged: %w", err))
		return
	}
	defer in.Close()
	d := newDecoder(in)
	var r record
	column := 0 // of the next cell, if it does not say so itself
	for {
		token, err := d.RawToken()
		if err != nil {
			yield(r, fmt.Errorf("the workbook is damaged after row %d: %w", r.number, unexpected(err)))
			return
		}
		switch t := token.(type) {
		case xml.StartElement:
			switch t.Name.Local {
			case "row":
				r, column = record{number: r.number + 1}, 0
				for _, a := range t.Attr {
					switch a.Name.Local {
					case "r":
						n, err := strconv.Atoi(a.Value)
						if err != nil || n < r.number {
							yield(r, fmt.Errorf("the workbook is damaged: row %q is where row %d should be", a.Value, r.number))
							return
						}
						r.number = n
					case "hidden":
						r.hidden = r.hidden || isTrue(a.Value)
					case "ht":
						height, err := strconv.ParseFloat(a.Value, 64)
						r.hidden = r.hidden || err == nil && height == 0 && slices.ContainsFunc(t.Attr, isCustomHeight)
					}
				}
			case "c":
				column, err = s.add(&r, column, d, t)
				if err != nil {
					yield(r, err)
					return
				}
			}
		case xml.EndElement:
			switch t.Name.Local {
			case "row":
				if !yield(r, nil) {
					return
				}
			case "sheetData":
				return
			}
		}
	}
}

func isCustomHeight(a xml.Attr) bool { return a.Name.Local == "customHeight" && isTrue(a.Value) }

// add reads a cell into the row and returns the column after it.
func (s *sheet) add(r *record, column int, d *xml.Decoder, start xml.StartElement) (int, error) {
	c := cell{column: column}
	for _, a := range start.Attr {
		switch a.Name.Local {
		case "r":
			if at, ok := parsePlace(a.Value); ok {
				c.column = at.column
			}
		case "t":
			c.kind = a.Value
		case "s":
			c.style, _ = strconv.Atoi(a.Value) // or the default style
		}
	}
	if err := c.read(d); err != nil {
		return 0, fmt.Errorf("the workbook is damaged in row %d: %w", r.number, err)
	}
	text, err := s.book.text(c)
	if err != nil {
		return 0, fmt.Errorf("row %d, column %s: %w", r.number, letters(c.column), err)
	}
	text = trim(text)
	if d, has := s.book.detail(c, text); has {
		r.details = append(r.details, d)
	}
	if text != "" {
		for len(r.cells) <= c.column {
			r.cells = append(r.cells, "")
		}
		r.cells[c.column] = text
	}
	return c.column + 1, nil
}

// read takes in the elements of a cell.
func (c *cell) read(d *xml.Decoder) error {
	inValue := false
	for {
		token, err := d.RawToken()
		if err != nil {
			return unexpected(err)
		}
		switch t := token.(type) {
		case xml.StartElement:
			switch t.Name.Local {
			case "f":
				c.formula = true
			case "v":
				inValue, c.stored = true, true
			case "is":
				text, err := appendText(nil, d, "is")
				if err != nil {
					return err
				}
				c.value, c.stored = string(text), true
			}
		case xml.CharData:
			if inValue {
				c.value += string(t)
			}
		case xml.EndElement:
			switch t.Name.Local {
			case "v":
				inValue = false
			case "c":
				return nil
			}
		}
	}
}

// parsePlace reads a reference such as B7.
func parsePlace(ref string) (place, bool) {
	letters := strings.TrimRight(ref, "0123456789")
	column := 0
	for _, c := range strings.ToUpper(letters) {
		if c < 'A' || c > 'Z' || column > maxColumns {
			return place{}, false
		}
		column = column*26 + int(c-'A') + 1
	}
	row, err := strconv.Atoi(ref[len(letters):])
	return place{row: row, column: column - 1}, err == nil && column > 0 && column <= maxColumns
}

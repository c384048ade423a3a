package output

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// Column is a column of a table.
type Column struct {
	Title string
	// Cut allows to leave out the middle of long texts, which nobody copies.
	Cut bool
	// Spare allows to leave out whole words at the end of texts, and all of the column
	// where there is room for few of them. Of several, the last goes first.
	Spare bool
}

// Grid is a table for people. Each row has a text for each column.
type Grid struct {
	Columns []Column
	Rows    [][]string
}

const (
	gap      = 2 // between columns
	shortest = 12
	fewWords = 20 // narrower than this, a spare column says nothing
)

// Grid prints a table. On a terminal it fits the width as far as columns may be cut or
// left out.
func (s Screen) Grid(g Grid) error {
	titles := make([]string, len(g.Columns))
	for i, c := range g.Columns {
		titles[i] = strings.ToUpper(c.Title)
	}
	widths := make([]int, len(g.Columns))
	rows := append([][]string{titles}, g.Rows...)
	for i, row := range rows {
		rows[i] = make([]string, len(row))
		for j, text := range row {
			rows[i][j] = Plain(text)
			widths[j] = max(widths[j], Width(rows[i][j]))
		}
	}
	s.fit(g.Columns, widths)

	var out strings.Builder
	for i, row := range rows {
		var line strings.Builder
		for j, text := range row {
			if widths[j] == 0 {
				continue
			}
			if g.Columns[j].Spare {
				text = firstWords(text, widths[j])
			} else {
				text = cut(text, widths[j])
			}
			pad := strings.Repeat(" ", widths[j]-Width(text)+gap)
			if i > 0 && s.Color {
				text = colored(text)
			}
			line.WriteString(text + pad)
		}
		out.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	_, err := s.Write([]byte(out.String()))
	return err
}

// fit makes columns narrower until the table fits: first the widest of those that may
// be cut, then spare ones, which get the width 0 if they are left out.
func (s Screen) fit(columns []Column, widths []int) {
	if s.Width == 0 {
		return
	}
	over := -gap - s.Width
	for _, w := range widths {
		over += w + gap
	}
	for ; over > 0; over-- {
		widest := -1
		for i, c := range columns {
			if c.Cut && widths[i] > shortest && (widest < 0 || widths[i] > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			break
		}
		widths[widest]--
	}
	for i := len(columns) - 1; i >= 0 && over > 0; i-- {
		switch {
		case !columns[i].Spare:
		case widths[i]-over >= fewWords:
			widths[i] -= over
			return
		default:
			over -= widths[i] + gap
			widths[i] = 0
		}
	}
}

// firstWords leaves out words at the end of a text that is wider than most.
func firstWords(text string, most int) string {
	if Width(text) <= most {
		return text
	}
	const dots = "..."
	short := ""
	for i, r := range text {
		if r == ' ' && Width(text[:i])+len(dots) <= most {
			short = text[:i]
		}
	}
	return strings.TrimRight(short, " ,;") + dots
}

// cut leaves out the middle of a text that is wider than most: its beginning and its end say more.
func cut(text string, most int) string {
	if Width(text) <= most {
		return text
	}
	const dots = "..."
	begin, end := "", ""
	runes := []rune(text)
	for i, j := 0, len(runes)-1; i <= j; {
		side, r := &begin, runes[i]
		if Width(begin) > Width(end) {
			side, r = &end, runes[j]
		}
		if Width(begin)+Width(end)+len(dots)+Width(string(r)) > most {
			break
		}
		if side == &begin {
			begin += string(r)
			i++
		} else {
			end = string(r) + end
			j--
		}
	}
	return begin + dots + end
}

// Width is how many columns of a terminal a text takes.
func Width(text string) int {
	n := 0
	for _, r := range text {
		kind := width.LookupRune(r).Kind()
		switch {
		case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}

// colored shows the words that say how something went in their colours.
func colored(text string) string {
	color := map[string]string{
		"succeeded": "32", "started": "32", "running": "36", "failed": "31", "missed": "31", "skipped": "33", "cancelled": "33", "paused": "33",
	}[text]
	if color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// Fields prints names with their values, without those that are empty. Nothing is cut, and a value
// of several lines keeps them.
func (s Screen) Fields(fields [][2]string) error {
	widest := 0
	for _, f := range fields {
		if f[1] != "" {
			widest = max(widest, Width(f[0]))
		}
	}
	for _, f := range fields {
		if f[1] == "" {
			continue
		}
		begin := f[0] + strings.Repeat(" ", widest-Width(f[0])+gap)
		for line := range strings.Lines(f[1]) {
			line = Plain(strings.TrimRight(line, "\r\n"))
			if s.Color {
				line = colored(line)
			}
			if _, err := s.Write([]byte(begin + line + "\n")); err != nil {
				return err
			}
			begin = strings.Repeat(" ", widest+gap)
		}
	}
	return nil
}

package table

import (
	"bufio"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

// What encoding/csv accepts, split reads in the same way, but for the blanks
// around values.
func FuzzSplit(f *testing.F) {
	for _, seed := range []string{"a,b\n1,2\n", "a;b\r\n\"x\ny\";\"\"\"\"\n\n,", "\"a\" ,b", "a\rb", "\"", "a\"b,c"} {
		f.Add(seed, byte(','))
		f.Add(seed, byte(';'))
	}
	f.Fuzz(func(t *testing.T, text string, delimiter byte) {
		if char, err := parseDelimiter(string(rune(delimiter))); err != nil || char != delimiter {
			return
		}
		var got [][]string
		var gotErr error
		last := 0
		for r, err := range split(bufio.NewReader(strings.NewReader(text)), delimiter, 1) {
			gotErr = err
			if err != nil {
				break
			}
			if r.number <= last || r.number > 1+strings.Count(text, "\n")+strings.Count(text, "\r") {
				t.Fatalf("%q: line %d follows line %d", text, r.number, last)
			}
			last = r.number
			if !r.empty() {
				got = append(got, r.cells)
			}
		}
		if strings.Contains(strings.ReplaceAll(text, "\r\n", ""), "\r") {
			return // a line end here, a character there
		}
		reference := csv.NewReader(strings.NewReader(text))
		reference.Comma, reference.FieldsPerRecord = rune(delimiter), -1
		var want [][]string
		for {
			cells, err := reference.Read()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return
			}
			for i := range cells {
				cells[i] = trim(cells[i])
			}
			if !(record{cells: cells}).empty() {
				want = append(want, cells)
			}
		}
		if gotErr != nil || !slices.EqualFunc(got, want, slices.Equal[[]string]) {
			t.Errorf("%q: %q, %v, want %q", text, got, gotErr, want)
		}
	})
}

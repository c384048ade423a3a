package output

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"os"
	"testing"
)

func TestCellsAreSafe(t *testing.T) {
	text, err := os.ReadFile("testdata/cells.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases [][2]string
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) == 0 {
		t.Fatal(err)
	}
	for _, c := range cases {
		var out bytes.Buffer
		if err := (Screen{Writer: &out}).CSV([]string{c[0], "x"}, [][]string{{"x", c[0]}}); err != nil {
			t.Fatal(err)
		}
		if rows, err := csv.NewReader(&out).ReadAll(); err != nil || rows[0][0] != c[1] || rows[1][1] != c[1] {
			t.Errorf("%q becomes %q, %v; want %q", c[0], rows, err, c[1])
		}
	}
}

func TestJSONIsEscapedHoweverItIsCut(t *testing.T) {
	const text, want = "{\n \"a\": \"ü\u009b1m\u202e\x7f😀\"}", "{\n \"a\": \"ü\\u009b1m\\u202e\\u007f😀\"}"
	for cut := range len(text) {
		var out bytes.Buffer
		w := EscapeJSON(&out)
		for _, part := range []string{text[:cut], text[cut:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if out.String() != want {
			t.Errorf("cut at %d: %q", cut, &out)
		}
	}
}

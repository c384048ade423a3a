package table_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/sdk/table"
)

func TestOddWidth(t *testing.T) {
	for name, c := range map[string]struct {
		text   string
		ragged bool
		odd    []int
		strict string // the error with StrictWidth
	}{
		"even":                         {text: "a,b\n1,2\n\n,,,\n3,"},
		"a lost comma":                 {text: "a,b,c\n1,2,3\n4 5,6\n7,8,9\n", odd: []int{3}, strict: "line 3 has 2 cells where the header has 3; add the missing delimiter, or set the \"ragged\" option"},
		"a comma in a name":            {text: "a,b,c\n1,2,\nBerg, Bo,2,\n", odd: []int{3}, strict: "line 3 has 4 cells where the header has 3; put quotation marks"},
		"a comma in the only name":     {text: "a,b,c\nBerg, Bo,2,\n", odd: []int{2}, strict: "line 2 has 4 cells"},
		"all lines are short":          {text: "a,b,c\n1,2\n3,4\n", odd: []int{2, 3}, strict: "line 2 has 2 cells"},
		"ragged":                       {text: "a,b,c\n1\n2,3\n", ragged: true},
		"ragged, but too wide":         {text: "a,b,c\n1\nBerg, Bo,2,\n", ragged: true, odd: []int{3}, strict: "line 3 has 4 cells"},
		"a delimiter ends each line":   {text: "a,b,\n1,2,\n3,4,"},
		"a delimiter ends the header":  {text: "a,b,\n1,2\n3,4"},
		"a delimiter ends the others":  {text: "a,b\n1,2,\n3,4,\n"},
		"a lost comma among those":     {text: "a,b\n" + strings.Repeat("1,2,\n", 9) + "3 4,\n", odd: []int{11}, strict: "line 11 has 2 cells where the other lines have 3"},
		"far below the first lines":    {text: "a,b\n" + strings.Repeat("1,2\n", 30_000) + "3\n", odd: []int{30_002}, strict: "line 30002 has 1 cell where"},
		"JSON with different keys":     {text: "{\"a\":1,\"b\":2}\n{\"a\":1}"},
		"a workbook with an empty end": {text: workbook(t, "", `<row><c><v>1</v></c><c><v>2</v></c></row><row><c><v>3</v></c></row>`)},
	} {
		var odd []int
		for row, err := range table.ReadFrom(strings.NewReader(c.text), table.Options{Ragged: c.ragged}) {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if row.OddWidth {
				odd = append(odd, row.Number)
			} else if row.ExtraCell != strings.Contains(c.text, "a,b\n1,2,\n") {
				t.Errorf("%s: ExtraCell is %v in line %d", name, row.ExtraCell, row.Number)
			}
		}
		if !slices.Equal(odd, c.odd) {
			t.Errorf("%s: lines %v are odd, want %v", name, odd, c.odd)
		}
		_, err := read(c.text, table.Options{Ragged: c.ragged, StrictWidth: true})
		if (err == nil) != (c.strict == "") || err != nil && !strings.Contains(err.Error(), c.strict) {
			t.Errorf("%s: %v, want %q", name, err, c.strict)
		}
	}
}

// Wherever a file is cut before its last column, no part of the line is a row.
func TestCutOff(t *testing.T) {
	const start, line = "email,name,amount\nada@example.org,Ada,120\n", `cy@example.com,"Li, Cy"`
	for size := 1; size <= len(line); size++ {
		for _, o := range []table.Options{{}, {Ragged: true}, {Columns: []string{"email"}, StrictWidth: true}} {
			rows, err := read(start+line[:size], o)
			if len(rows) != 1 || err == nil || !strings.HasPrefix(err.Error(), "line 3") {
				t.Errorf("%q, %+v: %q, %v", line[:size], o, rows, err)
			}
		}
	}
	if _, err := read(start+"cy@example.co", table.Options{}); err == nil || !strings.Contains(err.Error(), "may be truncated") {
		t.Error(err)
	}
}

func TestColumnsWithoutNames(t *testing.T) {
	for text, want := range map[string]string{
		",email,name\n0,a@b.c,Ada\n":                    "line 2: a@b.c", // pandas
		"\"\",\"email\"\n\"1\",\"a@b.c\"\n":             "line 2: a@b.c", // R
		",,email\nx,0,a@b.c\n":                          "line 2: a@b.c",
		"name,,email\nAda,x,a@b.c\n":                    "line 2: a@b.c",
		"name,,email,note\nBerg, Bo,,a@b.c,\n":          `line 2, column 2: "Bo" is in a column without a name`,
		"email,name,\na@b.c,Ada,\nb@b.c,Berg, Bo,\n":    `line 3, column 3: "Bo" is in a column without a name`,
		"\"email\",\"name\"\n\"1\",\"a@b.c\",\"Ada\"\n": `line 2, column 3: "Ada" is in a column without a name`,
	} {
		expect(t, text, table.Options{Columns: []string{"email"}, StrictWidth: true}, want)
	}
	expect(t, ",a,b\n0,1,2\n", table.Options{}, "line 2: a=1|b=2")
	expect(t, "Person,,Place\nemail,name,city\n", table.Options{}, `"name" is in a column without a name`)
	// The header lacks the column of the row numbers, which only line 4 shows.
	expect(t, "a,b\n1,x,\n2,y,\n3,z,late\n", table.Options{StrictWidth: true}, "line 2 has 3 cells")
}

// expect compares the rows, one on each line, or a part of the error.
func expect(t *testing.T, file string, o table.Options, want string) {
	t.Helper()
	rows, err := read(file, o)
	if got := strings.Join(rows, "\n"); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%.60q: %q, %v, want %q", file, got, err, want)
	}
}

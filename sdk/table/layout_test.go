package table_test

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/sdk/table"
)

// grid is a sheet with these rows, which have | between their cells.
func grid(rows ...string) (sheet string) {
	for _, row := range rows {
		sheet += "<row>"
		for cell := range strings.SplitSeq(row, "|") {
			sheet += `<c t="str"><v>` + cell + `</v></c>`
		}
		sheet += "</row>"
	}
	return sheet
}

func TestLayout(t *testing.T) {
	tall := grid("email|name|", "|first|last", "a@b.c|Ada|Li") + "merged:A1:A2 B1:C1"
	for _, c := range []struct{ name, sheet, columns, want string }{
		{"two rows for each person", grid("a|b", "1|2", "|", "3|4", "|") + "merged:A2:A3 B2:B3 A4:A5 B4:B5", "a b", "row 2: 1|2\nrow 4: 3|4"},
		{"a value for a group", grid("a|b", "1|2", "|", "|3", "|4") + "merged:A2:A4", "a b", "row 2: 1|2\nrow 4: 1|3\nrow 5: |4"},
		{"covered values", grid("a|b", "1|2", "1|2", "old|3") + "merged:A2:A4 B2:B3", "a b", "row 2: 1|2\nrow 4: 1|3"},
		{"a tall header", grid("a|b", "|", "1|2") + "merged:A1:A2 B1:B2", "", "row 3: a=1|b=2"},
		{"names below a group", tall, "email first", "row 3: a@b.c|Ada"},
		{"names below a group that nobody needs", tall, "email", "row 3: a@b.c"},
		{"a label beside the table", grid("Team|a", "|1", "|2", "|3") + "merged:A1:A4", "", "row 2: Team=|a=1\nrow 3: Team=|a=2\nrow 4: Team=|a=3"},
		{"totals", grid("a|b", "1|2", "Total|2") + `table:<table ref="A1:B3" totalsRowCount="1"/>`, "a", "row 2: 1"},
		{"no totals", grid("a|b", "1|2", "3|4") + `table:<table ref="A1:B3" totalsRowShown="1"/>`, "a", "row 2: 1\nrow 3: 3"},
		{"totals of another table", grid("a||x", "1||5", "3||Total") + `table:<table ref="C1:C3" totalsRowCount="1"/>`, "a", "row 2: 1\nrow 3: 3"},
		{"a second header", grid("a|b", "1|2", "b|a", "3|4"), "a", "row 3 is a second header"},
	} {
		t.Run(c.name, func(t *testing.T) {
			expect(t, workbook(t, "", c.sheet), table.Options{Columns: strings.Fields(c.columns)}, c.want)
		})
	}
}

func TestMergedCellsKeepTheirDetails(t *testing.T) {
	sheet := grid("a|b|c") + `<row><c s="6"><v>3</v></c><c><f>1</f></c><c><v>1</v></c></row><row><c r="C3"><v>2</v></c></row>merged:A2:A3 B2:B3`
	rows := 0
	for row, err := range table.ReadFrom(strings.NewReader(workbook(t, "", sheet)), table.Options{AllowCellErrors: true}) {
		rows++
		if err != nil || row.Shown("a") != "3.00 days" || row.CellError("b") == nil {
			t.Errorf("%s: %q, %v, %v", row.Where(), row.Shown("a"), row.CellError("b"), err)
		}
	}
	if rows != 2 {
		t.Errorf("%d rows", rows)
	}
}

func TestHidden(t *testing.T) {
	for attributes, want := range map[string]bool{`hidden="true"`: true, `ht="0" customHeight="1"`: true, `ht="0"`: false, `hidden="0" ht="12" customHeight="1"`: false} {
		sheet := grid("a") + "<row " + attributes + "><c><v>1</v></c></row>"
		if got := only(t, workbook(t, "", sheet), table.Options{}).Hidden; got != want {
			t.Errorf("%s: %v", attributes, got)
		}
	}
}

func TestSecondHeader(t *testing.T) {
	for _, c := range []struct{ text, columns, want string }{
		{"email,name\na,b\nEmail,Name\nc,d\n", "email", "line 2: a\nline 4: c"},
		{"\uFEFF\"email\",\"name\"\na,b\n\uFEFF\"email\",\"name\"\nc,d\n", "email", "line 2: a\nline 4: c"},
		{",email,name\n0,a,b\n,email,name\n0,c,d\n", "email", "line 2: a\nline 4: c"},
		{"email,name\na,b\nname,email\nd,c\n", "", `line 3 is a second header, whose columns differ from line 1 in name or order: "name", "email"`},
		{"email,name\na,b\nid,email,name\n1,c,d\n", "email", "line 3 is a second header"},
		{"email,name,city\na,b,x\nname,email\nd,c\n", "email", "line 3 is a second header"},
		{"email,name,city\na,b,x\nname,email,phone\nd,c,1\n", "email name", "line 3 is a second header"},
		// Values that happen to be names.
		{"word\nword\n", "word", "line 2: word"},
		{"email,phone,first,second\na,,phone,email\n", "email phone", "line 2: a|"},
		{"name,type\nname,text\ntype,type\n", "name", "line 2: name\nline 3: type"},
	} {
		expect(t, c.text, table.Options{Columns: strings.Fields(c.columns)}, c.want)
	}
}

package table_test

import (
	"archive/zip"
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/sdk/table"
)

const (
	relation = `<Relationship Id="%" Type="http://purl.oclc.org/ooxml/officeDocument/relationships/`
	styles   = `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="000\-00\-0000"/><numFmt numFmtId="165" formatCode="[$-407]mmmm\ yyyy;@"/>
		<numFmt numFmtId="166" formatCode="#,##0.00\ &quot;days&quot;"/><numFmt numFmtId="167" formatCode="[h]:mm"/></numFmts>
		<cellXfs><xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="21"/><xf numFmtId="22"/><xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="166"/><xf numFmtId="167"/></cellXfs></styleSheet>`
	sharedTexts = `<sst><si><t>a</t></si><si><r><t>Zo</t></r><r><rPr/><t xml:space="preserve">ë </t></r><rPh><t>zoe</t></rPh></si><si><t>x_x000D_` + "\n" + `y &amp; z</t></si></sst>`
)

// workbook makes one as programs do that write no more than they must. Each
// sheet is the XML within its sheetData; properties go into the workbook.
// After "merged:" it may list areas, and after "table:" declare a table.
func workbook(t testing.TB, properties string, sheets ...string) string {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	add := func(name, text string) {
		w, err := z.Create(name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	list, relations := "", ""
	for i, s := range sheets {
		id := string(rune('1' + i))
		state := ""
		if hidden, found := strings.CutPrefix(s, "hidden:"); found {
			s, state = hidden, ` state="hidden"`
		}
		s, table, hasTable := strings.Cut(s, "table:")
		if hasTable {
			add("xl/_rels/sheet"+id+".xml.rels", "<Relationships>"+relation+`table" Target="tables/`+id+`.xml"/></Relationships>`)
			add("xl/tables/"+id+".xml", table)
		}
		s, merged, _ := strings.Cut(s, "merged:")
		end := ""
		for ref := range strings.FieldsSeq(merged) {
			end += `<mergeCell ref="` + ref + `"/>`
		}
		add("xl/Sheet"+id+".xml", "<x:worksheet><x:sheetData>"+s+"</x:sheetData>"+end+"</x:worksheet>")
		list += `<sheet name="S` + id + `" r:id="r` + id + `"` + state + `/>`
		relations += strings.Replace(relation, "%", "r"+id, 1) + `worksheet" Target="sheet` + id + `.xml"/>`
	}
	add("_rels/.rels", "<Relationships>"+relation+`officeDocument" Target="/xl/workbook.xml"/></Relationships>`)
	add("xl/workbook.xml", `<workbook xmlns:r="x">`+properties+"<sheets>"+list+"</sheets></workbook>")
	add("xl/_rels/workbook.xml.rels", "<Relationships>"+relations+relation+`styles" Target="styles.xml"/>`+relation+`sharedStrings" Target="SHAREDSTRINGS.XML"/></Relationships>`)
	add("xl/styles.xml", styles)
	add("xl/sharedStrings.xml", sharedTexts)
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// one is a sheet with the column a and one cell below it.
func one(cell string) string {
	return `<row><c t="s"><v>0</v></c></row><row>` + cell + `</row>`
}

func TestCells(t *testing.T) {
	for cell, want := range map[string]string{
		`<c t="s"><v>1</v></c>`:                            "Zoë",
		`<c t="s"><v>2</v></c>`:                            "x\ny & z",
		`<c t="inlineStr"><is><t>007</t></is></c>`:         "007",
		`<c t="str"><f>A1</f><v>b</v></c>`:                 "b",
		`<c><f>1+1</f><v>2</v></c>`:                        "2",
		`<c t="b"><v>1</v></c>`:                            "TRUE",
		`<c><v>1.1000000000000001</v></c>`:                 "1.1",
		`<c><v>1.23456789012345E+14</v></c>`:               "123456789012345",
		`<c><v>12345678901234567890</v></c>`:               "12345678901234567890",
		`<c><v>1E-3</v></c>`:                               "0.001",
		`<c s="1"><v>45413</v></c>`:                        "2024-05-01",
		`<c s="1"><v>45413.75</v></c>`:                     "2024-05-01",
		`<c s="1"><v>1</v></c>`:                            "1900-01-01",
		`<c s="1"><v>61</v></c>`:                           "1900-03-01",
		`<c s="1"><v>-1</v></c>`:                           "-1",
		`<c s="2"><v>0.52101851851851855</v></c>`:          "12:30:16",
		`<c s="3"><v>45414.562673611108</v></c>`:           "2024-05-02T13:30:15",
		`<c s="3"><v>45414</v></c>`:                        "2024-05-02T00:00:00",
		`<c s="4"><v>12345678</v></c>`:                     "012-34-5678",
		`<c s="5"><v>45413</v></c>`:                        "2024-05-01",
		`<c s="6"><v>3</v></c>`:                            "3",
		`<c s="7"><v>1.5</v></c>`:                          "36:00:00",
		`<c t="d" s="1"><v>2024-05-01T00:00:00</v></c>`:    "2024-05-01",
		`<c r="A2"><v>5</v></c><c r="XFD2"><v>6</v></c>`:   "5",
		`<c r="B2"><v>6</v></c><c r="A2"><v>5</v></c><c/>`: "5",
	} {
		got, err := read(workbook(t, "", one(cell)), table.Options{Columns: []string{"A"}})
		if err != nil || !slices.Equal(got, []string{"row 2: " + want}) {
			t.Errorf("%s: %q, %v, want %q", cell, got, err, want)
		}
	}
}

func TestDatesFrom1904(t *testing.T) {
	got, err := read(workbook(t, `<workbookPr date1904="1"/>`, one(`<c s="1"><v>43951</v></c>`)), table.Options{})
	if err != nil || !slices.Equal(got, []string{"row 2: a=2024-05-01"}) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestSheets(t *testing.T) {
	this, that, notes := one("<c><v>1</v></c>"), one("<c><v>2</v></c>"), "<row><c><v>5</v></c></row>"
	for name, c := range map[string]struct {
		sheets []string
		o      table.Options
		want   string // in the row or in the error
	}{
		"the one with the column":     {[]string{notes, this}, table.Options{Columns: []string{"a"}}, "row 2: 1"},
		"the one that is not hidden":  {[]string{"hidden:" + that, this}, table.Options{}, "row 2: a=1"},
		"the one that is not empty":   {[]string{"", this}, table.Options{}, "row 2: a=1"},
		"the named one":               {[]string{this, "hidden:" + that}, table.Options{Sheet: "s2"}, "row 2: a=2"},
		"two that fit":                {[]string{this, that}, table.Options{}, `"S1" and "S2" could both hold the table; set the "sheet" option`},
		"a name that is not there":    {[]string{this, that}, table.Options{Sheet: "People"}, `"People" is missing or empty; the sheets are "S1", "S2"`},
		"none that fits":              {[]string{notes, this}, table.Options{Columns: []string{"b"}}, `sheet "S2": there is no column "b"; row 1 has "a"`},
		"nothing at all":              {[]string{"", "<row/>"}, table.Options{}, "the table is empty"},
		"a formula without a result":  {[]string{one("<c><f>1+1</f></c>")}, table.Options{}, `row 2, column "a": the formula has no result`},
		"a formula that stands at 0":  {[]string{one("<c><f>1+1</f><v>0</v></c>")}, table.Options{}, "row 2: a=0"},
		"a text that is missing":      {[]string{one(`<c t="s"><v>9</v></c>`)}, table.Options{}, "row 2, column A: the workbook is damaged"},
		"a sheet that ends too early": {[]string{one("<c><v>1</v></c>") + "<row><c>"}, table.Options{}, "damaged"},
	} {
		got, err := read(workbook(t, "", c.sheets...), c.o)
		if text := strings.Join(got, "\n"); err == nil && text != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %q, %v, want %q", name, text, err, c.want)
		}
	}
	// Some programs write 0 and leave it to the next one to calculate.
	_, err := read(workbook(t, `<calcPr fullCalcOnLoad="1"/>`, one("<c><f>1+1</f><v>0</v></c>")), table.Options{})
	if err == nil || !strings.Contains(err.Error(), "the formula has no result") {
		t.Errorf("a formula that nobody calculated: %v", err)
	}
}

// A workbook that was cut off, as by a broken download, loses no row silently.
func TestDamagedWorkbook(t *testing.T) {
	whole := workbook(t, "", one("<c><v>1</v></c>"))
	for _, size := range []int{5, 100, len(whole) / 2, len(whole) - 30} {
		if got, err := read(whole[:size], table.Options{}); err == nil || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("%d bytes: %q, %v", size, got, err)
		}
	}
}

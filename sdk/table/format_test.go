package table

import (
	"cmp"
	"testing"
)

// formatted returns a row whose column a has a cell in this format.
func formatted(t *testing.T, code string, c cell) Row {
	t.Helper()
	s := parseFormat(code)
	s.format = newFormat(code)
	b := &workbook{styles: []style{s}}
	value, err := b.text(c)
	if err != nil {
		t.Fatal(err)
	}
	d, _ := b.detail(c, trim(value))
	return Row{header: newHeader(record{cells: []string{"a"}}, true, Options{}), cells: []string{trim(value)}, details: []detail{d}}
}

const accounting = `_("$"* #,##0.00_);_("$"* \(#,##0.00\);_("$"* "-"??_);_(@_)`

var formats = []struct {
	code, stored, shown string
	value               string // if it is not what is stored
}{
	// Identifiers.
	{`0#" "##" "##" "##" "##`, "612345678", "06 12 34 56 78", "06 12 34 56 78"},
	{`\+0`, "4915112345678", "+4915112345678", "+4915112345678"},
	{`000\.000\.000\-00`, "1234567890", "012.345.678-90", "012.345.678-90"},
	{`"INV-"00000`, "42", "INV-00042", "INV-00042"},
	{`"INV-"0`, "42", "INV-42", "INV-42"},
	{`\0#`, "171234", "0171234", "0171234"},
	{`00000`, "1234567", "1234567", ""},
	{`[<=9999999]###\-####;\(###\)\ ###\-####`, "5551234", "555-1234", "555-1234"},
	{`[<=9999999]###\-####;\(###\)\ ###\-####`, "2125551234", "(212) 555-1234", "(212) 555-1234"},
	{`###\-####`, "42", "-42", ""},
	// Quantities.
	{`"$"#,##0.00`, "19.899999999999999", "$19.90", "19.9"},
	{`"$"#,##0.00`, "-1234567.891", "-$1,234,567.89", ""},
	{`"$"0`, "20", "$20", ""},
	{`"CHF "0`, "20", "CHF 20", ""},
	{`#,##0.00\ [$€-407]`, "1200", "1,200.00 €", ""},
	{accounting, "-5", "$(5.00)", ""},
	{accounting, "0", "$-", ""},
	{`0%`, "0.25", "25%", ""},
	{`0.00`, "1.005", "1.01", ""},
	{`0.0`, "-0.01", "0.0", ""},
	{`#.##`, "0.5", ".5", ""},
	{`0" kg"`, "7", "7 kg", ""},
	{`00" h"`, "7", "07 h", ""},
	{`#\ ##0`, "1200", "1 200", ""},
	{`\+0;\-0;0`, "5", "+5", ""},
	{`\+0;[Red]\-0;0`, "-5", "-5", ""},
	{`0.0,,"M"`, "1250000", "1.3M", ""},
	{`"yes";;"no"`, "0", "no", ""},
	{`General" m"`, "-1.5", "-1.5 m", ""},
	{`0.00E+00`, "99999", "1.00E+05", ""},
	{`##0.0E+0`, "0.0123", "12.3E-3", ""},
	{`# ?/?`, "1.75", "1 3/4", ""},
	{`# ?/8`, "2", "2", ""},
	{`# ?/?`, "-0.001", "0", ""},
	{`?/10`, "1.3", "13/10", ""},
	// Dates and times.
	{`d\ mmmm\ yyyy`, "45413", "1 May 2024", "2024-05-01"},
	{`dd\.mm\.yy\ hh:mm`, "45413.5625", "01.05.24 13:30", "2024-05-01T13:30:00"},
	{`[$-409]ddd\,\ mmm\ d;@`, "45413", "Wed, May 1", "2024-05-01"},
	{`[$-407]dd/mm/yyyy`, "45413", "01/05/2024", "2024-05-01"},
	{`[$-407]d\.\ mmmm\ yyyy`, "45413", "2024-05-01", "2024-05-01"},
	{`[$-F800]dddd\,\ mmmm\ dd\,\ yyyy`, "45413", "2024-05-01", "2024-05-01"},
	{`h:mm\ AM/PM`, "0.5", "12:00 PM", "12:00:00"},
	{`[h]:mm`, "1.5", "36:00", "36:00:00"},
	{`mm:ss.0`, "0.000712963", "01:01.6", "00:01:01.6"},
	{`yyyy`, "-1", "-1", ""},
	// Brackets that only resemble an elapsed time are ignored.
	{`[[h]h:mm`, "0.5", "12:00", "12:00:00"},
	{`[ſ]h:mm`, "0.5", "12:00", "12:00:00"},
	// Literal text does not turn a number into a date or a time, and does not end a section.
	{`0.0 "[h]"`, "1.5", "1.5 [h]", ""},
	{`0 "days; net"`, "30", "30 days; net", ""},
	{`yyyy-mm-dd"; "hh:mm`, "45413", "2024-05-01; 00:00", "2024-05-01T00:00:00"},
	{`hh:mm\;\ yyyy-mm-dd`, "45413.5", "12:00; 2024-05-01", "2024-05-01T12:00:00"},
}

func TestFormats(t *testing.T) {
	for _, c := range formats {
		row := formatted(t, c.code, cell{value: c.stored})
		if value := cmp.Or(c.value, c.stored); row.Get("a") != value || row.Shown("a") != c.shown {
			t.Errorf("%s in %s is %q and shown as %q, want %q and %q", c.stored, c.code, row.Get("a"), row.Shown("a"), value, c.shown)
		}
	}
	for _, c := range []struct{ code, kind, stored, shown string }{
		{`"Dr "@`, "str", "Li", "Dr Li"},
		{accounting, "str", "open", "open"},
		{`0.00`, "str", "7", "7"},
		{`d\ mmm\ yyyy\ h:mm`, "d", "2024-05-01T13:30:00", "1 May 2024 13:30"},
	} {
		if row := formatted(t, c.code, cell{kind: c.kind, value: c.stored}); row.Get("a") != c.stored || row.Shown("a") != c.shown {
			t.Errorf("%s in %s is %q and shown as %q, want %q", c.stored, c.code, row.Get("a"), row.Shown("a"), c.shown)
		}
	}
}

func FuzzFormat(f *testing.F) {
	for _, c := range formats {
		f.Add(c.code, c.stored)
	}
	f.Fuzz(func(t *testing.T, code, stored string) {
		if shown := formatted(t, code, cell{value: stored}).Shown("a"); shown != trim(shown) {
			t.Errorf("%q has blanks around it", shown)
		}
	})
}

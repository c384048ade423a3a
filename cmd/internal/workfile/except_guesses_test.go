package workfile

import (
	"strings"
	"testing"
)

// lookalikes are ordinary column names and cell values, by what a reader of lists could take them for.
var lookalikes = map[string][]string{
	"a comment":             {"#", "# of orders", "#1001", "// note"},
	"an ID with a remark":   {"Order #", "Tea night #12", "Room #B", "Time (UTC)", "Date - UTC", "Paid 2027-01-12", "Due 1.2.2027"},
	"JSON":                  {"[Order]", "{id}"},
	"a web page":            {"<DATE>"},
	"an address":            {"Twitter @", "@handle"},
	"several cells":         {"Berg, Kim", "a;b", "a|b"},
	"a quoted cell":         {`Size 5"`, `The "A" team`, "'Tis", "O'Neil"},
	"a rule under a title":  {"-", "---"},
	"an error of a server":  {"Error", "Payment failed", "404"},
	"a formula or a number": {"=total", "+1", "2027"},
}

// saveTable writes rows as a spreadsheet does. With quoteAll, it also quotes the cells that do not need it.
func saveTable(delimiter string, quoteAll bool, rows ...[]string) string {
	var text strings.Builder
	for _, row := range rows {
		var cells []string
		for _, cell := range row {
			if quoteAll || strings.Contains(cell, delimiter) || strings.Contains(cell, `"`) {
				cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
			}
			cells = append(cells, cell)
		}
		text.WriteString(strings.Join(cells, delimiter) + "\n")
	}
	return text.String()
}

// Each text takes the place of a column name or of a value, in the recipient list and in the suppression list. That must not
// change who is excluded.
func TestAHeaderWinsOverEveryGuess(t *testing.T) {
	t.Parallel()
	const zed, cat, ann, accounts = "zed@example.com", "cat@example.com", "ann@example.com", "accounts@example.com"
	type rows = [][]string
	for guess, texts := range lookalikes {
		t.Run(guess, func(t *testing.T) {
			t.Parallel()
			for _, text := range texts {
				for _, c := range []struct {
					name, id     string
					list, except rows
				}{
					{
						"the ID column, and one of two invoices is paid", text,
						rows{{text, "email", "consent"}, {"41", zed, "yes"}, {"42", zed, "yes"}, {"43", ann, "yes"}},
						rows{{text, "Email", "Amount"}, {"41", zed, "10"}},
					},
					{
						"the ID column, and the payment has another address", text,
						rows{{text, "email", "consent"}, {"41", zed, "yes"}, {"42", cat, "yes"}, {"43", ann, "yes"}},
						rows{{"Email", text}, {accounts, "41"}},
					},
					{
						"another column and its values, beside a second address", "no",
						rows{{text, "no", "email", "consent"}, {text, "41", zed, "yes"}, {text, "42", cat, "yes"}, {text, "43", ann, "yes"}},
						rows{{text, "no", "email", "Invited by"}, {text, "41", zed, cat}},
					},
					{
						"another column and its values, without addresses", "no",
						rows{{"no", "email", "consent", text}, {"41", zed, "yes", text}, {"42", cat, "yes", text}, {"43", ann, "yes", text}},
						rows{{text, "no"}, {text, "41"}},
					},
					{
						"an ID that begins like another", "no",
						rows{{"no", "email", "consent"}, {"Acme " + text, zed, "yes"}, {"Acme", cat, "yes"}, {"Zenith", ann, "yes"}},
						rows{{"no", "email"}, {"Acme " + text, accounts}},
					},
				} {
					for i, delimiter := range []string{",", ",", ";", "\t"} {
						list, except := saveTable(delimiter, i == 0, c.list...), saveTable(delimiter, i == 0, c.except...)
						judges := newTwoJudgesOf(t, c.id, list)
						for _, title := range []string{"", "Payments (May)\n\n"} {
							if got := judges.judge(title + except); got != "excluded sent sent" {
								t.Errorf("%s: %q except %q: %s", c.name, list, title+except, got)
							}
						}
					}
				}
			}
		})
	}
}

func TestAColumnNameInACommentIsNotAHeader(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ id, except, want string }{
		{"no", "41 # by phone, email\n42 # by phone, letter\n", "excluded excluded sent"},
		{"no", "41\n42 # phone,email\n", "excluded excluded sent"},
		{"no", "# asked by phone, email\n41\n42", "excluded excluded sent"},
		{"no", "# Sources: web,email,phone\n41\n42\n", "excluded excluded sent"},
		{"no", "#Sources: web|email|phone\n# Owners: Bo|Kim|Li\n41\n42\n", "excluded excluded sent"},
		{"no", "41\n42\n# Sources: web;email;phone\n", "excluded excluded sent"},
		{"no", "# Sources: web, email\n41\n42 # Bo, cat@example.com\n", "excluded excluded sent"},
		{"no", "41 # paid\n# by date,no\n# week,7\n42\n", "excluded excluded sent"},
		{"no", "# sorted by date, no\n41, 2027-01-12\n42\n", "excluded excluded sent"},
		{"email", "# Sources: web,email,phone\nzed@example.com\ncat@example.com, 2027-01-01\n", "excluded excluded sent"},
		{"email", "# Sources: web, email\nzed@example.com, cat@example.com\n", "excluded excluded sent"},
		{"no", "Order #, no, email\n1, 41, accounts@example.com\n", "excluded sent sent"},
		{"no", "Order #; email; no\n1; accounts@example.com; 41\n", "excluded sent sent"},
		{"no", "Email (billing),no,Amount\naccounts@example.com,41,10\n", "excluded sent sent"},
		{"no", "# of orders,Name,no,email\n1,\"Berg, Kim\",41,accounts@example.com\n", "excluded sent sent"},
		{"email", "# of orders,Email,Invited by\n1,zed@example.com,cat@example.com\n", "excluded held sent"},
		{"no", "Order,no,Date\n1,41,2027-01-11\n42,,2027-01-12\n", "excluded sent sent"},
		{"no", "Order\tno\tDate\n1\t41\t2027-01-11\n42\t\t2027-01-12\n", "excluded sent sent"},
		{"no", "Order,no,Date\n1,41,2027-01-11\n42\t\t2027-01-12\n", "excluded excluded sent"},
		{"no", "Order #,no,Amount\n", "sent sent sent"},
		{"email", "zed@example.com,email\ncat@example.com,phone\n", "excluded excluded sent"},
		{"email", "Order #, Email, Invited by\n1, zed@example.com, cat@example.com\n", "excluded held sent"},
	} {
		if got := newTwoJudges(t, c.id).judge(c.except); got != c.want {
			t.Errorf("id %s, %q: %s, want %s", c.id, c.except, got, c.want)
		}
	}
}

func TestAnIDOnItsOwnLineCountsInEveryTable(t *testing.T) {
	t.Parallel()
	judges := newTwoJudges(t, "no")
	for _, table := range []string{
		"Order #,no,email\n1,41,zed@example.com\n", "Order,no,email\n43,,x\n1,41,zed@example.com\n", "Time,Email\n1,zed@example.com\n",
		"Order;no\r\n1;41\r\n", "Order #,no,email\n41\n", "Time,Email\n41\n", "Email,Order #\nzed@example.com,1\n",
	} {
		for _, line := range []string{"42\n", "042\r\n", "42 # paid, late\n", "42, 2027-01-12\n", "42,2027-01-12T10:00Z\n", "42 (paid, late)\n", "42 - paid, late\n", "42\nEnd of report\n", "cat@example.com # phoned\n"} {
			if got := judges.judge(table + line); got != "excluded excluded sent" {
				t.Errorf("%q: %s", table+line, got)
			}
		}
	}
}

func TestAnIDThatASpreadsheetHasPaddedHoldsItsRow(t *testing.T) {
	t.Parallel()
	judges := newTwoJudges(t, "no")
	for _, table := range []string{
		"Order #,no,email\n1,41,zed@example.com\n42,,\n", "Order;no\r\n1;41\r\n42;\r\n", "Time,Email\n1,zed@example.com\n42,\n",
		`"Order","no"` + "\n" + `"1","41"` + "\n" + `"42",""` + "\n",
	} {
		if got := judges.judge(table); got != "excluded held sent" {
			t.Errorf("%q: %s", table, got)
		}
	}
}

func TestWhereAnIDEndsAndItsRemarkBegins(t *testing.T) {
	t.Parallel()
	judges := newTwoJudgesOf(t, "no", "no,email,consent\nAcme,zed@example.com,yes\nAcme (UK),cat@example.com,yes\nA-2,ann@example.com,yes\n")
	for except, want := range map[string]string{
		"no\nAcme (UK) # paid\n":         "sent excluded sent",
		"no\nAcme (UK) 2027-01-12\n":     "sent excluded sent",
		"no\nAcme (UK) # paid\nAcme\n":   "excluded excluded sent",
		"no\nAcme (UK)\nAcme # paid\n":   "excluded excluded sent",
		"no\nAcme (paid) # by phone\n":   "excluded sent sent",
		"Acme (phone, no)\nA-2 (a, b)\n": "excluded sent excluded",
		"Acme\nA-2 # phone,email\n":      "excluded sent excluded",
	} {
		if got := judges.judge(except); got != want {
			t.Errorf("%q: %s, want %s", except, got, want)
		}
	}
}

// Without quotation marks, such a list is rejected as JSON or XML. A workbook needs none.
func TestRecheckReadsAnyFirstColumnThatTheListMayHave(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"{id} old", "<id> old"} {
		list := saveTable(",", true, []string{name, "email", "consent"}, []string{"1", "zed@example.com", "yes"}, []string{"2", "cat@example.com", "yes"})
		if got := newTwoJudgesOf(t, "email", list).judge("zed@example.com\n"); got != "excluded sent" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

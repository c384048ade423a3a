package workfile

import (
	"strings"
	"testing"
)

const customers = "customer,email,name,address,order\n00042,ann@example.com,Ann,Main St,7\n00043,Bo <bo@müller.example>,Bo,High St,42\n00044,cy@example.com,Cy,Low St,9\n"

// readExcept returns the names of those who get a mail, and then all that the check says.
func readExcept(t *testing.T, people, id, except string) string {
	t.Helper()
	f, err := load(t, list+"{file: p.csv, id: "+id+", except: x.csv}", "p.csv", people, "x.csv", except)
	if err != nil {
		return "refused: " + err.Error()
	}
	var lines, names []string
	if err := (ListCheck{Tell: func(line string) { lines = append(lines, line) }}).Read(t.Context(), f.Entries[0], &Known{}); err != nil {
		t.Fatal(err)
	}
	for _, row := range f.Entries[0].Rows.Samples {
		names = append(names, row.Used["name"])
	}
	return strings.Join(names, " ") + "\n" + strings.Join(lines, "\n")
}

func TestExceptLeavesOutAnnHoweverSheIsWritten(t *testing.T) {
	addresses := []string{
		"ann@example.com", "email\nANN@example.com\n", "Address\nann@example.com\n", "E-Mail\n\"ann@example.com\"\n", "'ann@example.com'", "email\n'ann@example.com\n",
		"ann@example.com 2027-01-12\n", "2027-01-12 ann@example.com\n", "ann@example.com,2027-01-12\n", "ann@example.com\u00a0left\n",
		"ann@example.com # asked cy@example.com\n", "ann@example.com#spam\n", "# who has left, by date\nann@example.com\n# cy@example.com\n",
		"Ann <ann@example.com>\n", "<ann@example.com>\n", "\"Berg, Ann\" <ann@example.com>;\n", "mailto:ann@example.com\n", "ann@example.com.\n",
		"date;email\n1;Ann <ann@example.com>\n", "date;email\n1;ann@example.com (bounced)\n", `{"email": "ann@example.com"}`,
		"Unsubscribed in 2027\n\nemail\nann@example.com\nemail\nann@example.com\n",
		"ann@example.com\nemail\n", "ann@example.com,1\nemail,date\n", "customer,email\n,ann@example.com\n",
	}
	numbers := []string{
		"00042", "42\n", "customer\n42.0\n", "Number\n042\n", "42 2027-01-12\n", "42\t12.01.2027\n", "42 # moved\n", "order,customer\n9,42\n", "42,1\ncustomer,date\n",
		"4.2E+01\n", "４２\n", "```csv\ncustomer,date\n42,2027-01-12\n```\n", "customer;n\n-;pieces\n42;1\n",
	}
	for id, files := range map[string][]string{"email": append(addresses, "customer\n42\n"), "customer": append(append(numbers, addresses...), "order\n7\n")} {
		for _, except := range files {
			got := readExcept(t, customers, id, except)
			if !strings.HasPrefix(got, "Bo Cy\n") || !strings.Contains(got, "m: except x.csv: 1 id, 1 in the list") || strings.Contains(got, "warning") {
				t.Errorf("id: %s, except: %q\n%s", id, except, got)
			}
		}
	}
}

func TestExceptSaysWhatItMatched(t *testing.T) {
	const all = "Ann Bo Cy\n"
	for _, c := range []struct{ people, id, except, gets, says string }{
		{customers, "email", "bo@xn--mller-kva.example\nzoe@example.com\n", "Ann Cy\n", "x.csv: 2 ids, 1 in the list"},
		{customers, "email", "ann@example.com, cy@example.com\n", "Bo\n", "x.csv: 2 ids, 2 in the list"},
		{customers, "customer", "email\nzoe@example.com\n", all, "x.csv: 1 id, 0 in the list, matched by the column email"},
		{customers, "customer", "order\n42\n", "Ann Cy\n", "1 id, 1 in the list, matched by the column order"},
		{customers, "customer", "name\n00042\n", "Bo Cy\n", "1 id, 1 in the list"},
		{customers, "customer", "customer,email\n9,ann@example.com\n", all, "x.csv: line 2 has ann@example.com, who still gets the email for"},
		{customers, "email", "email,name\nzoe@example.com,Zoe\nx@example.com,cy@example.com\n", all, "x.csv: line 3 has cy@example.com, who still gets the email for"},
		{customers, "email", "email,name\nzoe@example.com,Zoe\n,cy@example.com\n", "Ann Bo\n", "x.csv: 2 ids, 1 in the list"},
		{customers, "email", "name,email,date\nZoe,zoe@example.com,1\ncy@example.com # by phone\nann@example.com,,2\n", "Bo\n", "x.csv: 3 ids, 2 in the list"},
		{customers, "email", "email\n", all, "x.csv: 0 ids, 0 in the list"},
		{customers, "email", "E-Mail address\n", all, "x.csv: 0 ids, 0 in the list"},
		{customers, "email", "# nobody yet\n", all, "x.csv: 0 ids, 0 in the list"},
		{customers, "email", "\uFEFF\n", all, "warning: m: except: x.csv has only empty lines"},
		{customers, "email", "ann@example.com\ncy(at)example.com\n", "Bo Cy\n", `warning: m: except: x.csv: line 2: "cy(at)example.com" is not an email address`},
		{customers, "customer", "customer\n4.2E+11\n", all, `warning: m: except: x.csv: line 2: "4.2E+11" does not look like the values in the column "customer"`},
		{"id,email,name\n7,a@x.de,A\n007,b@x.de,B\n", "id", "7\n", "B\n", "1 id, 1 in the list"},
		{"id,email,name\n7,a@x.de,A\n007,b@x.de,B\n8,c@x.de,C\n", "id", "7\n8 # moved\n", "B\n", "2 ids, 2 in the list"},
		{"id,email,name\n#1,a@x.de,A\n#2,b@x.de,B\n", "id", "#1\n", "B\n", "1 id, 1 in the list"},
		{"id,email,name\n1,a@x.de,A\n2,a@x.de,B\n", "id", "id,email\n1,a@x.de\n", "B\n", "1 id, 1 in the list"},
		{"id,email,name\n+49 30,a@x.de,A\n2,b@x.de,B\n", "id", "id,heddle_status\n'+49 30,failed\n", "B\n", "1 id, 1 in the list"},
		{"id,email,name\n1099,a@x.de,A\n2099,b@x.de,B\n3099,c@x.de,C\n", "id", "id;n\n1,099;1\n2.099;1\n3\u00a0099;1\n", "\n", "3 ids, 3 in the list"},
		{"email,name\n", "email", "a@x.de\n", "\n", "1 id, 0 in the list"},

		{customers, "email", "Unauthorized", "refused", `x.csv: line 1: "Unauthorized" looks like the error message of a failed download`},
		{customers, "name", "401 Unauthorized\n", "refused", "failed download"},
		{customers, "customer", "error code: 502", "refused", "failed download"},
		{customers, "email", "Access denied. Write to admin@example.com\n", "refused", "failed download"},
		{customers, "email", "Invalid email or password\n", "refused", "failed download"},
		{customers, "customer", "Customer list not found\n", "refused", "failed download"},
		{customers, "email", "Zugriff verweigert\n", "refused", "is not an email address"},
		{customers, "customer", "Bitte anmelden\nund wiederholen\n", "refused", "does not look like the values"},
		{customers, "email", "<!DOCTYPE html>\n<p>Write to\nadmin@example.com\n", "refused", "is a web page"},
		{customers, "email", `{"error": "no token"}`, "refused", `"email"`},
		{customers, "email", "42\n43\n", "refused", "add a header row with the name of the matching column"},
		{customers, "email", "email\na@x.deb@x.de\n", "refused", "put each address on a separate line"},
		{customers, "email", "email\n42\n", "refused", "is not an email address"},
		{customers, "email", "name,date\nAnn,1\n", "refused", `there is no column "email"`},
		{"id,email,name\n1,none,A\n", "id", "a@x.de\n", "refused", `is an email address, but the recipient list has no addresses in the column "id"`},
	} {
		if got := readExcept(t, c.people, c.id, c.except); !strings.HasPrefix(got, c.gets) || !strings.Contains(got, c.says) {
			t.Errorf("id: %s, except: %q\n%s\nwant %q, %s", c.id, c.except, got, c.gets, c.says)
		}
	}
}

func TestExceptWarnsOfACopy(t *testing.T) {
	const file = "name: n\nonce: o\njobs: {m: {kind: smtp, each: {file: p.csv, id: email, except: x.csv}, args: {to: '${row.email}', cc: '${row.boss}', text: Hi}}}"
	f, err := load(t, file, "p.csv", "email,boss\nann@example.com,bo@example.com\n", "x.csv", "bo@example.com\n")
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Entries[0].ReadRows(t.Context(), &Known{}); err != nil {
		t.Fatal(err)
	}
	rows := f.Entries[0].Rows
	if rows.Jobs != 1 || !strings.Contains(strings.Join(rows.Warnings, "\n"), `(column "boss")`) {
		t.Errorf("%d jobs, with the warnings %q", rows.Jobs, rows.Warnings)
	}
}

func TestAnExportAsTheNextList(t *testing.T) {
	for people, want := range map[string]string{
		"email,name,heddle_status\na@x.de,'+49 30 1;'=2,failed\n": "+49 30 1;=2",
		"email,name,heddle_status\na@x.de,'t Hooft,failed\n":      "'t Hooft",
		"email,name\na@x.de,'+' is a sign\n":                      "'+' is a sign",
	} {
		if got, _, _ := strings.Cut(readExcept(t, people, "email", "email\n"), "\n"); got != want {
			t.Errorf("the name is %q, want %q", got, want)
		}
	}
}

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/sdk/table"
)

func save(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "people.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRecipients(t *testing.T) {
	l, err := recipients(save(t, "My readers;\r\n\r\nName;Email\r\nZoe\u0308\u00a0Müller;zoe@example.org\r\n;\"Ann <ann@example.org>\"\r\n"), table.Options{})
	want := []recipient{{"zoe@example.org", "Zoë Müller"}, {"ann@example.org", ""}}
	if err != nil || len(l.problems) > 0 || !slices.Equal(l.to, want) {
		t.Errorf("%q, %q, %v", l.to, l.problems, err)
	}
	if l, err := recipients("", table.Options{Delimiter: ";"}); err != nil || len(l.to) != 1000 || len(l.problems) > 0 {
		t.Errorf("bundled: %d, %q, %v", len(l.to), l.problems, err)
	}
	for text, want := range map[string]string{
		"email,name\n":         "no recipients",
		"E-Mail,name\na@b.c,x": `no column "email"`,
	} {
		if _, err := recipients(save(t, text), table.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestBadRows(t *testing.T) {
	file := save(t, "email,name\nann@example.org,Ann\nnobody,Bo\n,Cy\nANN@example.org,Ann\ndee@example.org,#N/A\n")
	bad := []string{
		"4 of 5 rows",
		`line 3: "nobody" is not an email address`,
		"line 4: there is no email address",
		"line 5: ANN@example.org is in line 2 already",
		`line 6: column "name": the cell has the spreadsheet error #N/A`,
	}
	var out strings.Builder
	err := run(t.Context(), []string{"-recipients", file}, &out)
	if err == nil || out.Len() > 0 {
		t.Fatalf("%v\n%s", err, out.String())
	}
	for _, want := range append(bad, "nothing was sent", "-skip-bad-rows") {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nlacks %q", err, want)
		}
	}
	if err := run(t.Context(), []string{"-recipients", file, "-skip-bad-rows", "-dry-run"}, &out); err != nil {
		t.Fatal(err)
	}
	for _, want := range append(bad, "ann@example.org  Ann\n", "1 email would be sent") {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s\nlacks %q", out.String(), want)
		}
	}

	only := save(t, "email,name\n"+strings.Repeat("nobody,Bo\n", 30))
	err = run(t.Context(), []string{"-recipients", only, "-skip-bad-rows"}, &out)
	if err == nil || !strings.Contains(err.Error(), "no row is left") || !strings.Contains(out.String(), "and 10 more") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

func TestHiddenRows(t *testing.T) {
	for choice, c := range map[string]struct {
		want  string // in the output or in the error
		kwame bool   // his row is hidden
	}{
		"":     {want: "hides 1 of 3 rows, maybe with a filter, so nothing was sent; leave them out with -hidden skip, or include them with -hidden use: row 5"},
		"yes":  {want: `-hidden is "yes"`},
		"skip": {want: "2 emails would be sent"},
		"use":  {want: "3 emails would be sent", kwame: true},
	} {
		var out strings.Builder
		err := run(t.Context(), []string{"-recipients", "../../sdk/table/testdata/workbooks/libreoffice.xlsx", "-dry-run", "-skip-bad-rows", "-hidden", choice}, &out)
		if said := fmt.Sprint(out.String(), err); !strings.Contains(said, c.want) || strings.Contains(said, "kwame@") != c.kwame {
			t.Errorf("-hidden %q: %s\nwant %q", choice, said, c.want)
		}
	}

	// A row that is left out is not a bad row, and does not make another a repeat.
	ann := recipient{Address: "ann@example.org"}
	l, err := newList([]entry{{recipient: ann, hidden: true}, {problem: io.EOF, hidden: true}, {recipient: ann}}).decideHidden(io.Discard, "skip")
	if err != nil || len(l.problems) > 0 || !slices.Equal(l.to, []recipient{ann}) {
		t.Errorf("%q, %q, %v", l.to, l.problems, err)
	}
}

func TestOddLines(t *testing.T) {
	var out strings.Builder
	text := "email,name,city,note\nann@example.org,Ann,Bern,\nbo@example.org,Berg, Bo,Oslo,\ncy@example.org,Cy\n"
	err := run(t.Context(), []string{"-recipients", save(t, text), "-dry-run"}, &out)
	if err != nil || !strings.Contains(out.String(), "wrong columns: line 3, line 4\n") || !strings.Contains(out.String(), "3 emails would be sent") {
		t.Errorf("%v\n%s", err, out.String())
	}
	err = run(t.Context(), []string{"-recipients", save(t, text+"dee@example.co"), "-dry-run", "-skip-bad-rows"}, &out)
	if err == nil || !strings.Contains(err.Error(), "line 5") || !strings.Contains(err.Error(), "truncated") {
		t.Errorf("a file that is cut off: %v", err)
	}
}

package main

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/mail"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/heddle-io/heddle/sdk/table"
)

//go:embed recipients.csv
var bundled string

// recipient is a person to email.
type recipient struct{ Address, Name string }

// entry is a row of the table.
type entry struct {
	recipient
	problem     error // why the row is unusable
	where       string
	hidden, odd bool
}

// list is a table of recipients, checked before anything is sent.
type list struct {
	entries []entry
	to      []recipient
	// problems describes the unusable rows.
	problems []string
	// hidden lists the workbook's hidden rows. odd lists the lines with too few or too many cells.
	hidden, odd []string
}

// recipients reads a file with email and name columns. An empty path selects the bundled sample file.
func recipients(path string, o table.Options) (list, error) {
	o.Columns, o.AllowCellErrors = []string{"email", "name"}, true
	rows := table.Read(path, o)
	if path == "" {
		path, rows = "the bundled list", table.ReadFrom(strings.NewReader(bundled), table.Options{Columns: o.Columns})
	}
	var entries []entry
	for row, err := range rows {
		if err != nil {
			return list{}, err
		}
		r, problem := parseRecipient(row)
		entries = append(entries, entry{r, problem, row.Where(), row.Hidden, row.OddWidth})
	}
	if len(entries) == 0 {
		return list{}, fmt.Errorf("%s: there are no recipients below the names of the columns", path)
	}
	return newList(entries), nil
}

func newList(entries []entry) list {
	l := list{entries: entries}
	first := map[string]string{} // where each address was seen first
	for _, e := range entries {
		if e.hidden {
			l.hidden = append(l.hidden, e.where)
		}
		if e.odd {
			l.odd = append(l.odd, e.where)
		}
		key := strings.ToLower(e.Address)
		if before := first[key]; e.problem == nil && before != "" {
			e.problem = fmt.Errorf("%s is in %s already", e.Address, before)
		}
		if e.problem != nil {
			l.problems = append(l.problems, fmt.Sprintf("%s: %v", e.where, e.problem))
			continue
		}
		first[key] = e.where
		l.to = append(l.to, e.recipient)
	}
	return l
}

func parseRecipient(row table.Row) (r recipient, err error) {
	if err := cmp.Or(row.CellError("email"), row.CellError("name")); err != nil {
		return r, err
	}
	address := row.Get("email")
	if address == "" {
		return r, errors.New("there is no email address")
	}
	a, err := mail.ParseAddress(address)
	if err != nil {
		return r, fmt.Errorf("%q is not an email address", address)
	}
	// Collapse the name to one line, and normalize accented characters.
	name := norm.NFC.String(strings.Join(strings.Fields(row.Get("name")), " "))
	return recipient{Address: norm.NFC.String(a.Address), Name: name}, nil
}

// decideHidden applies the -hidden flag. The user has to choose, because a spreadsheet filter may either hide people
// who did not opt in, or be left over from a search.
func (l list) decideHidden(out io.Writer, choice string) (list, error) {
	share := fmt.Sprintf("%d of %d rows", len(l.hidden), len(l.entries))
	switch {
	case choice != "" && choice != "skip" && choice != "use":
		return l, fmt.Errorf("-hidden is %q; use -hidden skip or -hidden use", choice)
	case len(l.hidden) == 0:
		return l, nil
	case choice == "":
		return l, fmt.Errorf("the workbook hides %s, maybe with a filter, so nothing was sent; leave them out with -hidden skip, or include them with -hidden use: %s", share, some(l.hidden, ", "))
	case choice == "use":
		fmt.Fprintf(out, "including %s, which the workbook hides\n", share)
		return l, nil
	case len(l.hidden) == len(l.entries):
		return l, errors.New("the workbook hides all rows, so no row is left")
	}
	fmt.Fprintf(out, "leaving out %s, which the workbook hides\n", share)
	return newList(slices.DeleteFunc(slices.Clone(l.entries), func(e entry) bool { return e.hidden })), nil
}

// some joins the first items, and counts the others.
func some(items []string, between string) string {
	const most = 20
	if len(items) <= most {
		return strings.Join(items, between)
	}
	return fmt.Sprintf("%s%sand %d more", strings.Join(items[:most], between), between, len(items)-most)
}

// check reports lines with the wrong number of cells, and unusable rows. Unusable rows are an error unless
// -skip-bad-rows is set.
func (l list) check(out io.Writer, leaveOut bool) error {
	if len(l.odd) > 0 {
		fmt.Fprintf(out, "these lines have too few or too many cells, so their values may be in the wrong columns: %s\n", some(l.odd, ", "))
	}
	if len(l.problems) == 0 {
		return nil
	}
	report := "\n  " + some(l.problems, "\n  ")
	all := len(l.problems) + len(l.to)
	if !leaveOut {
		return fmt.Errorf("%d of %d rows cannot be used, so nothing was sent; correct them, or leave them out with -skip-bad-rows:%s", len(l.problems), all, report)
	}
	fmt.Fprintf(out, "leaving out %d of %d rows:%s\n", len(l.problems), all, report)
	if len(l.to) == 0 {
		return errors.New("no row is left")
	}
	return nil
}

// show prints who would get an email. It keeps control characters in names from reaching the terminal.
func (l list) show(out io.Writer) {
	for _, r := range l.to {
		fmt.Fprintf(out, "%s  %s\n", r.Address, strings.Map(func(c rune) rune {
			if unicode.IsControl(c) {
				return unicode.ReplacementChar
			}
			return c
		}, r.Name))
	}
	emails := "emails"
	if len(l.to) == 1 {
		emails = "email"
	}
	fmt.Fprintf(out, "%d %s would be sent\n", len(l.to), emails)
}

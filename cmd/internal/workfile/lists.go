package workfile

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/text/english"
)

// ListCheck reads lists with all checks. The command line and the job that runs a file both use it, so a list is
// treated the same wherever it is read.
type ListCheck struct {
	// SkipBad leaves out bad rows. Without it, they are an error.
	SkipBad bool
	// SkipBadHint says how the user sets SkipBad, such as "--skip-bad-rows".
	SkipBadHint string
	// Adding is set if the rows are added to a run that exists.
	Adding bool
	// Tell gets each line that says what was read, and each warning.
	Tell func(line string)
}

// ReadAll reads all lists of a file, and then checks the entries that have none.
func (c ListCheck) ReadAll(ctx context.Context, f *File) error {
	for _, warning := range f.Warnings {
		c.Tell("warning: " + warning.String())
	}
	if f.Series != nil {
		return c.readSeries(ctx, f)
	}
	var faults []error
	for _, e := range f.Lists() {
		err := c.Read(ctx, e, &Known{})
		if err == nil && e.Rows.Jobs == 0 && !e.Each.MayBeEmpty {
			err = fmt.Errorf(`%s has no row for %s, so there is nothing to do; to allow that, add empty: ok under "each"`, e.Each.File, e.Name)
		}
		faults = append(faults, err)
	}
	if errors.Join(faults...) == nil {
		for _, warning := range f.forgottenRows() {
			c.Tell("warning: " + warning)
		}
		faults = append(faults, c.checkLetters(f))
	}
	return errors.Join(append(faults, f.Check())...)
}

// Read reads the list of one entry, without the rows that are known.
func (c ListCheck) Read(ctx context.Context, e *Entry, known *Known) error {
	readErr := e.ReadRows(ctx, known)
	list := e.Rows
	faults, bad := list.Faults, list.LeftOut[rows.Bad]
	if more := bad - len(faults); more > 0 {
		faults = append(faults, "and "+english.Count(more, "more bad row"))
	}
	if bad > 0 && !c.SkipBad {
		return errors.Join(fmt.Errorf("%s has %s, so nothing was submitted; fix the rows, or skip them with %s\n%s",
			e.Each.File, english.Count(bad, "bad row"), c.SkipBadHint, strings.Join(faults, "\n")), readErr)
	}
	if readErr != nil {
		return readErr
	}
	for _, fault := range faults {
		c.Tell("left out: " + fault)
	}
	for _, warning := range list.Warnings {
		c.Tell(fmt.Sprintf("warning: %s: %s", e.Name, warning))
	}
	read := english.Count(list.Read, "row")
	if c.Adding {
		read = english.Count(list.Read, "new row")
	}
	if list.Read > list.Jobs {
		read += fmt.Sprintf(" = %s left out (%s) + %s", english.Number(list.Read-list.Jobs), Reasons(list.LeftOut), english.Count(list.Jobs, "job"))
	}
	c.Tell(fmt.Sprintf("%s: %s has %s", e.Name, list.File, read))
	if list.addressColumn != "" {
		c.Tell(fmt.Sprintf("%s: its addresses are in the column %q", e.Name, list.addressColumn))
	}
	for _, count := range list.Except {
		c.Tell(fmt.Sprintf("%s: except %s", e.Name, ExceptText(count)))
	}
	return nil
}

// Reasons says why rows were left out, as in "3 by except, 1 bad".
func Reasons(leftOut map[string]int) string {
	var parts []string
	for _, r := range [][2]string{{rows.Hidden, "hidden"}, {rows.Where, "by where"}, {rows.Excepted, "by except"}, {rows.Marked, "by heddle_status"}, {rows.Dead, "refused before"}, {rows.Repeated, "repeated"}, {rows.Bad, "bad"}, {rows.Later, "later"}} {
		if n := leftOut[r[0]]; n > 0 {
			parts = append(parts, english.Number(n)+" "+r[1])
		}
	}
	return strings.Join(parts, ", ")
}

// ExceptText returns a text such as "unsubscribed.csv: 212 ids, 3 in the list".
func ExceptText(c rows.ExceptCount) string {
	text := fmt.Sprintf("%s: %s, %s in the list", c.File, english.Count(c.IDs, "id"), english.Number(c.Found))
	if c.Column != "" {
		text += ", matched by the column " + c.Column
	}
	return text
}

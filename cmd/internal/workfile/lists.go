package workfile

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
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
		for _, warning := range append(f.forgottenRows(), f.letterWarnings()...) {
			c.Tell("warning: " + warning)
		}
	}
	return errors.Join(append(faults, f.Check())...)
}

// Read reads the list of one entry, without the rows that are known.
func (c ListCheck) Read(ctx context.Context, e *Entry, known *Known) error {
	if err := e.ReadRows(ctx, known); err != nil {
		return err
	}
	rows := e.Rows
	faults, bad := rows.Faults, rows.LeftOut[Bad]
	if more := bad - len(faults); more > 0 {
		faults = append(faults, "and "+Count(more, "more bad row"))
	}
	if bad > 0 && !c.SkipBad {
		return fmt.Errorf("%s has %s, so nothing was submitted; fix the rows, or skip them with %s\n%s",
			e.Each.File, Count(bad, "bad row"), c.SkipBadHint, strings.Join(faults, "\n"))
	}
	for _, fault := range faults {
		c.Tell("left out: " + fault)
	}
	for _, warning := range rows.Warnings {
		c.Tell(fmt.Sprintf("warning: %s: %s", e.Name, warning))
	}
	read := Count(rows.Read, "row")
	if c.Adding {
		read = Count(rows.Read, "new row")
	}
	if rows.Read > rows.Jobs {
		read += fmt.Sprintf(" = %s left out (%s) + %s", when.Number(int64(rows.Read-rows.Jobs)), Reasons(rows.LeftOut), Count(rows.Jobs, "job"))
	}
	c.Tell(fmt.Sprintf("%s: %s has %s", e.Name, rows.File, read))
	if rows.addressColumn != "" {
		c.Tell(fmt.Sprintf("%s: its addresses are in the column %q", e.Name, rows.addressColumn))
	}
	for _, count := range rows.Except {
		c.Tell(fmt.Sprintf("%s: except %s", e.Name, count))
	}
	return nil
}

// Reasons says why rows were left out, as in "3 by except, 1 bad".
func Reasons(leftOut map[string]int) string {
	var parts []string
	for _, r := range [][2]string{{Hidden, "hidden"}, {Where, "by where"}, {Excepted, "by except"}, {Marked, "by heddle_status"}, {Dead, "refused before"}, {Repeated, "repeated"}, {Bad, "bad"}, {Later, "later"}} {
		if n := leftOut[r[0]]; n > 0 {
			parts = append(parts, when.Number(int64(n))+" "+r[1])
		}
	}
	return strings.Join(parts, ", ")
}

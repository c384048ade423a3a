package report

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
)

// ExcludedError refuses new arguments that would email somebody who was excluded.
type ExcludedError struct {
	Address string
	// From is the name of a list, or "this run".
	From string
}

func (e *ExcludedError) Error() string {
	return fmt.Sprintf("%s was excluded from %s, so the run cannot email that address; use another address, or dismiss the job", e.Address, e.From)
}

// Correction is what new arguments change about the recipients of a row.
type Correction struct {
	// List is nil unless the job is a row of a list.
	List *List
	// Added are the addresses that the row did not have before.
	Added []string
	// Warnings are about addresses that are allowed, but are probably not meant.
	Warnings []string
}

// CheckNewArgs checks the recipients in the arguments that a retry or rerun would give to a job of the run. It returns an
// *ExcludedError if one of them was excluded. It loads the run itself, and searches its rows if a row gets a new address.
func (r *Run) CheckNewArgs(ctx context.Context, job *heddlev1.Job, args []byte) (c Correction, err error) {
	var mailing *rows.Mailing
	if alone := mailing.OfArgs(args); job.GetKind() != "smtp" || (len(alone.Own) == 0 && !alone.Unknown) {
		return c, nil
	}
	load := r.loadBatches // Other jobs of the run may be encrypted, and do not matter to a single email.
	templatePath := templatePathIn(args)
	if rows.HasRow(job) || templatePath != "" {
		load = r.Load
	}
	if err := load(ctx); err != nil {
		return c, err
	}
	path := r.PathOf(job)
	c.List = r.listOf(job)
	if c.List != nil {
		mailing, path = r.mailingOf(c.List), c.List.Name()
	}
	before := mailing.OfArgs(job.GetArgs()).Own
	for _, l := range r.Lists {
		if templatePath == l.Batch.GetPath()+"/"+builtin.TemplateName { // It may be the template of another list.
			mailing = r.mailingOf(l)
		}
	}
	for _, who := range mailing.OfArgs(args).Own {
		isExcluded, err := r.HasKey(ctx, rows.LeaveOutKeys(path, []string{who}))
		switch {
		case err != nil:
			return c, err
		case isExcluded:
			return c, &ExcludedError{who, "this run"}
		case c.List != nil && !slices.Contains(before, who):
			c.Added = append(c.Added, who)
		}
	}
	if len(c.Added) == 0 {
		return c, nil
	}
	err = r.scanFor(ctx, c.Added, false, func(line Line) error { return r.compareWithRow(ctx, &c, line) })
	return c, err
}

// templatePathIn returns the path of the job whose template some arguments use, or "" if they name none.
func templatePathIn(args []byte) string {
	var call struct{ Template string }
	_ = json.Unmarshal(args, &call) // A single email has the template itself there.
	return call.Template
}

// compareWithRow refuses a correction, or adds a warning to it, if another row has one of its new addresses.
func (r *Run) compareWithRow(ctx context.Context, c *Correction, line Line) error {
	if line.List == nil {
		return nil
	}
	audience, err := r.audienceOf(ctx, line)
	at := slices.IndexFunc(audience.Own, func(who string) bool { return slices.Contains(c.Added, who) })
	if err != nil || at < 0 {
		return err
	}
	who, name := audience.Own[at], line.List.Name()
	isExcluded := line.Row.Reason == rows.Excepted || line.Row.Reason == rows.Marked || line.Job.GetLeftOut() || recheckReason(line.Job) == rows.Excepted
	warning := ""
	switch {
	case isExcluded && name == c.List.Name() && len(audience.Own) == 1: // With several, it may be for the sake of another one.
		return &ExcludedError{who, name}
	case isExcluded:
		warning = fmt.Sprintf("a row for %s was excluded from %s, but this job would email that address", who, name)
	case line.Job != nil && name == c.List.Name():
		warning = fmt.Sprintf("another row of %s goes to %s, who would get the email twice", name, who)
	}
	if warning != "" && !slices.Contains(c.Warnings, warning) {
		c.Warnings = append(c.Warnings, warning)
	}
	return nil
}

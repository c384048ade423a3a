package workfile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// maxFilesRun is how many files one file may run, also through others. A file counts each time that an entry runs it.
const maxFilesRun = 1000

// LookAhead reads the files that the file's jobs will run, as they are today, so that their mistakes do not show
// only days later. What is wrong with their lists is a warning, because those may change until then.
func (f *File) LookAhead(ctx context.Context, tell func(line string)) error {
	var filesRead int
	if err := f.lookAhead(ctx, f.readAt, tell, nil, &filesRead); err != nil {
		return err
	}
	if warning := f.sizeWarning(); warning != "" {
		tell("warning: " + warning)
	}
	return cmp.Or(f.checkSeriesAhead(), f.checkTimesAhead(), f.checkLimitsAgree())
}

// sizeWarning returns a warning if the lists of the file and of its nested files have too many rows for one run. The engine
// would reject a nested file's rows only when they are due.
func (f *File) sizeWarning() string {
	jobs := 0
	for _, e := range f.AllEntries() {
		if e.Rows != nil && e.file.Series == nil {
			jobs += e.Rows.Jobs
		}
	}
	if jobs < dag.DefaultLimits.Nodes { // the run has other nodes too
		return ""
	}
	return fmt.Sprintf("the lists have %s in total, but by default a run can have at most %s, so some of them would not start; "+
		"make sure that the engine runs with a larger --max-nodes", english.Count(jobs, "job"), english.Count(dag.DefaultLimits.Nodes, "node"))
}

// lookAhead is LookAhead for a file that the files at the paths in outer lead to. It counts the files in filesRead.
func (f *File) lookAhead(ctx context.Context, now time.Time, tell func(line string), outer []string, filesRead *int) error {
	self, err := filepath.Abs(f.Path)
	if err != nil {
		return err
	}
	outer = append(slices.Clone(outer), self)
	for _, e := range f.Entries {
		if e.Run == nil {
			continue
		}
		if slices.Contains(outer, e.Run.File) && !e.Run.isOwnFile {
			return e.mistake("%s runs %s, which leads back to %[1]s in an endless loop; to repeat a file, use a schedule", e.Name, filepath.Base(e.Run.File))
		}
		*filesRead++
		if *filesRead > maxFilesRun {
			return e.mistake(`%s: %s would run more than %d files in total; use fewer "run" entries, or a list with "each"`, e.Name, filepath.Base(outer[0]), maxFilesRun)
		}
		if err := e.readAhead(ctx, now, tell); err != nil {
			return err
		}
		if e.Run.Ahead == nil {
			continue
		}
		if err := e.Run.Ahead.lookAhead(ctx, now, tell, outer, filesRead); err != nil {
			return err
		}
	}
	for _, warning := range f.unstoppedLetters() {
		tell("warning: " + warning)
	}
	if f.runsOthers() {
		for _, warning := range f.idleLimits() {
			tell("warning: " + warning.String())
		}
	}
	return ctx.Err()
}

// ErrorAhead returns the first error that LookAhead has met in a list, and has only warned of.
func (f *File) ErrorAhead() error {
	for _, e := range f.AllEntries() {
		if e.Run != nil && e.Run.Ahead != nil && e.Run.Ahead.listsErr != nil {
			return e.Run.Ahead.listsErr
		}
	}
	return nil
}

func (e *Entry) mistake(format string, args ...any) error {
	return Mistakes{{e.file.Path, e.at.Line, e.at.Column, fmt.Sprintf(format, args...)}}
}

// readAhead sets Run.Ahead.
func (e *Entry) readAhead(ctx context.Context, now time.Time, tell func(line string)) error {
	job, err := e.Preview(rows.Row{})
	if err != nil {
		return err
	}
	var args RunArgs
	if err := json.Unmarshal(job.GetArgs(), &args); err != nil {
		return err
	}
	e.Run.Ahead, err = ReadForJob(args, nil, now)
	switch {
	case errors.Is(err, fs.ErrNotExist) && e.Run.elsewhere:
		tell(fmt.Sprintf("warning: %s: %s is not on this machine, so it was not checked", e.Path(), args.File))
		return nil
	case errors.As(err, new(Mistakes)):
		return err
	case err != nil:
		return e.mistake("%s: %v", e.Name, err)
	}
	if e.Run.Ahead.Series != nil {
		tell(fmt.Sprintf("%s: each scan of the list starts a run for each new row", filepath.Base(args.File)))
	} else {
		tell(fmt.Sprintf("%s: reads %s when it starts", e.Path(), filepath.Base(args.File)))
	}
	check := args.Check(func(line string) { tell("  as of now, " + line) })
	if err := check.ReadAll(ctx, e.Run.Ahead); err != nil {
		e.Run.Ahead.listsErr = err
		tell(fmt.Sprintf("warning: %s would fail if it started now:", e.Path()))
		for line := range strings.Lines(err.Error()) {
			tell("  " + strings.TrimSuffix(line, "\n"))
		}
	}
	return nil
}

// Checked reports whether the entry can be previewed. It is false in a file whose lists LookAhead could not read.
func (e *Entry) Checked() bool { return e.file.listsErr == nil }

// AllEntries returns the file's entries, each followed by those that LookAhead has found in the file that it runs.
func (f *File) AllEntries() []*Entry {
	var all []*Entry
	for _, e := range f.Entries {
		all = append(all, e)
		if e.Run != nil && e.Run.Ahead != nil {
			all = append(all, e.Run.Ahead.AllEntries()...)
		}
	}
	return all
}

// AllLimits returns the limits of the file and of those that LookAhead has found.
func (f *File) AllLimits() []*heddlev1.Limit {
	all := slices.Clone(f.Limits)
	for _, e := range f.AllEntries() {
		if e.Run == nil || e.Run.Ahead == nil {
			continue
		}
		for _, limit := range e.Run.Ahead.Limits {
			if !slices.ContainsFunc(all, func(known *heddlev1.Limit) bool { return proto.Equal(known, limit) }) {
				all = append(all, limit)
			}
		}
	}
	return all
}

// checkLimitsAgree refuses a chain whose files set one limit in two ways. The job that runs the second would fail.
func (f *File) checkLimitsAgree() error {
	seen := map[string]bool{}
	for _, limit := range f.AllLimits() {
		if seen[limit.GetMatch()] {
			return fmt.Errorf("%s and the files that it runs set the limit %s differently; define the limit in only one file", f.Path, limit.GetMatch())
		}
		seen[limit.GetMatch()] = true
	}
	return nil
}

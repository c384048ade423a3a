package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

// This file has what "heddle run --replace" does to a run that has begun and is paused: it replaces the templates.

// correction is a new template for the unsent jobs of one list, or for one job of a series.
type correction struct {
	*workfile.Correction
	run *report.Run
	// node is the job with the original template. after is as for Correction.Graph.
	node         int32
	after, queue string
	unsent       int
	// exclusion is nil unless the worker applies one to the rows.
	exclusion *workfile.Exclusion
}

// badRows collects the rows whose jobs would fail with a new template.
type badRows struct {
	count      int
	first      []string
	recheckers map[*workfile.Exclusion]*workfile.Rechecker
}

// isExcluded reports whether the worker would leave a row out anyway.
func (b *badRows) isExcluded(ctx context.Context, exclusion *workfile.Exclusion, row rows.Row) bool {
	if exclusion == nil {
		return false
	}
	if b.recheckers == nil {
		b.recheckers = map[*workfile.Exclusion]*workfile.Rechecker{}
	}
	if b.recheckers[exclusion] == nil {
		b.recheckers[exclusion] = workfile.NewRechecker(exclusion)
	}
	verdict, _ := b.recheckers[exclusion].Check(ctx, row, nil) // Files that cannot be read exclude nobody.
	return verdict.Why != ""
}

func (b *badRows) check(ctx context.Context, c *correction, entry string, row rows.Row) {
	c.unsent++
	err := c.CheckRow(row)
	if err == nil || b.isExcluded(ctx, c.exclusion, row) {
		return
	}
	b.count++
	if b.count <= report.Named {
		b.first = append(b.first, fmt.Sprintf("%s: %s: %v", entry, cmp.Or(row.ID, "row "+english.Number(row.Number)), err))
	}
}

func (b *badRows) err() error {
	if b.count == 0 {
		return nil
	}
	return fmt.Errorf("the new template does not work for %s; correct it, or exclude those rows with heddle leave-out\n%s",
		english.Count(b.count, "unsent row"), strings.Join(b.first, "\n"))
}

// isUnsent reports whether a row may still be sent, if only after a retry.
func isUnsent(status string) bool {
	return status != report.Succeeded && status != report.Dismissed && status != report.LeftOut
}

// canCorrect reports whether --replace would replace the templates of a run, and not the run itself.
func canCorrect(run *report.Run, c *fileDiff) bool {
	return c.begunJob != "" && run.Workflow.GetPaused() && !hasEnded(run.Workflow.GetState())
}

// correctRun gives the unsent rows of a paused run the templates that the files have now. It changes nothing unless that
// works for all of them.
func (r *fileRun) correctRun(ctx context.Context, run *report.Run, c *fileDiff) error {
	if len(c.otherEdits) > 0 {
		return fmt.Errorf("the run has already started (%s), so --replace can only replace its templates; nothing was changed, "+
			"because the file has other edits:\n  %s\nrevert those edits or, to use the whole file, %s",
			c.begunJob, strings.Join(c.otherEdits, "\n  "), newRunAdvice)
	}
	if c.outline.Partial {
		r.sayf("only the templates (`args`) are replaced; other edits cannot be detected, because the run did not record the other settings of its workflow file")
	}
	r.sayLines(c.rows)
	return r.correctLists(ctx, run, r.file)
}

// correctLists replaces the templates of the lists in the files that a run has read and, if given, in the submitted one.
func (r *fileRun) correctLists(ctx context.Context, run *report.Run, submitted ...*workfile.File) error {
	files, err := r.rereadFiles(run)
	for _, file := range files {
		defer file.Close()
		r.sayf("the job %s has already read %s, so only the templates (`args`) are replaced, and other edits to that file are ignored", file.Under, filepath.Base(file.Path))
	}
	var corrections map[string]*correction
	if err == nil {
		corrections, err = planCorrections(ctx, run, append(files, submitted...))
	}
	if err != nil {
		return usageErrorf("%w\nnothing was changed", err)
	}
	var all []*correction
	for _, l := range run.Lists {
		if c := corrections[l.Name()]; c != nil && c.unsent > 0 && !slices.Contains(all, c) {
			all = append(all, c)
		}
	}
	if err := r.storeCorrections(ctx, all); err != nil {
		return err
	}
	for _, c := range all {
		r.sayf("%s%s: %s the template of %s", r.enginePrefix(), path.Dir(c.after), r.replacedWord(), english.Count(c.unsent, "unsent row"))
	}
	if len(all) == 0 {
		r.sayf("the unsent rows already use the current templates")
	}
	r.sayf("the run is still paused; to resume it: %s", r.commandLine("resume", r.shortID(run.ID)))
	return nil
}

func (r *fileRun) replacedWord() string {
	if r.isDryRun {
		return "would replace"
	}
	return "replaced"
}

// planCorrections returns the corrections for the lists of a run, by their names, and checks the unsent rows with them.
func planCorrections(ctx context.Context, run *report.Run, files []*workfile.File) (map[string]*correction, error) {
	corrections := map[string]*correction{}
	for _, file := range files {
		if err := file.CheckArguments(); err != nil {
			return nil, err
		}
		for _, e := range file.Lists() {
			lists := listsOf(run, e.Path())
			if len(lists) == 0 {
				continue
			}
			first := lists[0] // Rows that were added later use its template.
			corrected, err := e.CorrectList(&first.Record)
			if err != nil {
				return nil, err
			}
			if corrected != nil {
				corrections[e.Path()] = &correction{
					Correction: corrected, run: run, node: first.TemplateNode(), after: e.Path() + "/" + builtin.TemplateName, exclusion: workfile.RecheckOf(&first.Record),
				}
			}
		}
	}
	var bad badRows
	err := run.Each(ctx, false, func(line report.Line) error {
		if line.List == nil || corrections[line.List.Name()] == nil || !isUnsent(line.Status) {
			return nil
		}
		row, err := run.CurrentRow(ctx, line)
		row.Columns = line.List.List.Columns
		c := corrections[line.List.Name()]
		c.queue = line.Job.GetQueue()
		bad.check(ctx, c, line.List.Name(), row)
		return err
	})
	return corrections, errors.Join(err, bad.err())
}

// storeCorrections adds the corrections to their runs, and returns once every worker will use them.
func (r *fileRun) storeCorrections(ctx context.Context, all []*correction) error {
	if len(all) == 0 {
		return nil
	}
	if r.isDryRun {
		return nil
	}
	line := r.progressLine()
	defer line.Clear()
	for i, c := range all {
		line.Show(fmt.Sprintf("replacing: %d%%", 100*i/len(all)))
		name := rows.RevisionName(int(c.node), c.run.Revisions[c.node].Number+1)
		req := &heddlev1.AppendRequest{WorkflowId: c.run.ID, Graph: c.Graph(name, c.after, c.queue), Key: newID()}
		err := r.repeatUntilAnswered(ctx, func(bool) error {
			_, err := c.run.Workflows.Append(ctx, connect.NewRequest(req))
			return err
		})
		if err != nil {
			return fmt.Errorf("%w\nnot all templates were replaced; repeat this command before you resume", err)
		}
	}
	const clockMargin = workfile.RevisionDelay / 10
	return pace.Sleep(ctx, workfile.RevisionDelay+clockMargin)
}

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (l *listDiff) count() (n int) {
	for _, reason := range dropReasons {
		n += len(l.jobs[reason[0]])
	}
	return n
}

// maxGoneWithoutAsking is how many rows may be gone from a list before the command suspects that it was cut off.
const maxGoneWithoutAsking = 10

// reasonToAsk says why the drop may be an accident. It is empty if there is no such sign.
func (l *listDiff) reasonToAsk() string {
	n := l.count()
	missing := len(l.jobs[reasonGone])
	file := l.entry.Rows.File
	switch {
	case 2*n > l.rowCount && n > 1, n == l.rowCount && n > 0:
		return fmt.Sprintf("this would drop %s of the run's %s", english.Number(n), english.Count(l.rowCount, "row"))
	case missing > maxGoneWithoutAsking && 10*missing > l.rowCount:
		return fmt.Sprintf("%s lacks %s of the run's %s, so the file may have been truncated", file, english.Number(missing), english.Count(l.rowCount, "row"))
	case missing > 0 && l.entry.Rows.LeftOut[rows.Bad] > l.badBefore:
		return file + " has new invalid rows, so a malformed row could be mistaken for a row that you removed"
	}
	return ""
}

// dropLeftOutRows leaves out the rows that have not been sent, and that the files now leave out. It changes nothing
// unless all lists could be read.
func (r *fileRun) dropLeftOutRows(ctx context.Context, run *report.Run) error {
	if slices.ContainsFunc(run.Readers, hasScannedSeries) {
		return usageErrorf("cannot drop rows: the run has started a series, whose rows have their own runs; use heddle leave-out\nno row was dropped")
	}
	files, err := r.rereadFiles(run)
	for _, file := range files {
		defer file.Close()
	}
	if err != nil {
		return usageErrorf("%w\nno row was dropped", err)
	}
	drops, adding, err := r.findDrops(ctx, run, append(files, r.file))
	if err != nil {
		return err
	}
	for _, d := range drops {
		if err := r.confirmDrop(d); err != nil {
			return err
		}
	}
	for _, d := range drops {
		if err := r.dropFromList(ctx, run, d); err != nil {
			return err
		}
	}
	if adding != "" {
		return fmt.Errorf("could not drop all rows, because the job %s is still loading them; "+
			"repeat the command once that job has succeeded, or use heddle leave-out", adding)
	}
	return nil
}

// rereadFiles is filesReadBy, and names the files that the run has yet to read.
func (r *fileRun) rereadFiles(run *report.Run) ([]*workfile.File, error) {
	for _, reader := range run.Readers {
		if reader.Job.GetState() != heddlev1.State_STATE_SUCCEEDED {
			r.sayf("%s has not read its workflow file yet, and will use the latest version when it starts", reader.Batch.GetPath())
		}
	}
	return r.filesReadBy(run)
}

// filesReadBy reads again the files that jobs of the run have read, with the same inputs. It omits series, whose rows
// have their own runs.
func (p *program) filesReadBy(run *report.Run) (files []*workfile.File, err error) {
	for _, reader := range run.Readers {
		path := reader.Batch.GetPath()
		if reader.Job.GetState() != heddlev1.State_STATE_SUCCEEDED || hasScannedSeries(reader) {
			continue
		}
		var result workfile.RunResult
		if json.Unmarshal(reader.Job.GetResult(), &result) != nil || result.Read == nil {
			return files, fmt.Errorf("cannot drop rows: the run did not record which file %s read; use heddle leave-out", path)
		}
		if result.Read.Under != path { // A retry with downstream has replaced it.
			continue
		}
		file, err := workfile.ReadForJob(*result.Read, nil, p.now)
		if err != nil {
			return files, fmt.Errorf("%s: %w", path, err)
		}
		files = append(files, file)
	}
	return files, nil
}

func hasScannedSeries(reader report.Reader) bool {
	var result workfile.RunResult
	return json.Unmarshal(reader.Job.GetResult(), &result) == nil && result.Series != ""
}

// findDrops compares the rows of the run with the files. adding is the path of a job whose rows it could not see, if there is one.
func (r *fileRun) findDrops(ctx context.Context, run *report.Run, files []*workfile.File) (drops []*listDiff, adding string, err error) {
	byPath := map[string]*listDiff{}
	for _, file := range files {
		for _, e := range file.Lists() {
			d, err := newListDiff(ctx, r.listCheck(), run, e)
			if err != nil {
				return nil, "", usageErrorf("%w\nno row was dropped", err)
			}
			drops = append(drops, d)
			byPath[e.Path()] = d
		}
	}
	if len(drops)+len(run.Readers) == 0 {
		return nil, "", usageErrorf("%s has no job with an `each` key, so it has no rows to drop", r.file.Path)
	}
	unknown := map[string]bool{}
	err = run.Each(ctx, false, func(line report.Line) error {
		if run.IsAddingRows(line) {
			adding = run.PathOf(line.Job)
		}
		if line.List == nil || line.Job == nil {
			return nil
		}
		name := line.List.Name()
		if d := byPath[name]; d != nil {
			return d.compareRow(ctx, run, line)
		}
		if line.Status == report.Open && !unknown[name] {
			unknown[name] = true
			r.sayf("warning: the files no longer have the list %s, so its rows were not dropped; to cancel those rows: %s", name, r.commandLine("cancel", r.shortID(run.ID)+"/"+name))
		}
		return nil
	})
	return drops, adding, err
}

// confirmDrop says what is about to be dropped, and stops if that may be a mistake.
func (r *fileRun) confirmDrop(d *listDiff) error {
	path := d.entry.Path()
	if g := d.groups[reasonGone]; g != nil && d.entry.Each.ID == "" {
		hasNew := false
		if err := d.EachNew(func(rows.Row) { hasNew = true }); err != nil {
			return err
		}
		if hasNew {
			return usageErrorf("the rows of %s have no `id` key, and %s has new or changed rows. Without IDs, "+
				"Heddle cannot tell whether you removed or edited %s %s; no row was dropped\nto exclude recipients by address instead: heddle leave-out RUN ADDRESS",
				path, d.entry.Rows.File, english.Count(g.count, "row"), g.names())
		}
	}
	for _, line := range d.droppable() {
		r.sayf("%s: %s", path, line)
	}
	if g := d.groups[rows.Bad]; g != nil {
		r.sayf("warning: %s: the run keeps the old values of %s that would now be invalid %s", path, english.Count(g.count, "row"), g.names())
	}
	reasonToAsk := d.reasonToAsk()
	switch {
	case reasonToAsk == "":
		return nil
	case r.isDryRun:
		r.sayf("warning: %s: %s; without --dry-run, the command asks for confirmation", path, reasonToAsk)
		return nil
	}
	return r.confirm(r.yes, "%s: %s. Permanently exclude %s?", path, reasonToAsk, english.Count(d.count(), "row"))
}

func (r *fileRun) dropFromList(ctx context.Context, run *report.Run, d *listDiff) error {
	dropped := d.count()
	running := 0
	verb := "left out"
	for _, reason := range dropReasons {
		if r.isDryRun {
			verb = "would leave out"
			break
		}
		for nodes := range slices.Chunk(d.jobs[reason[0]], leftout.MostJobs) {
			res, err := run.LeaveOut(ctx, &heddlev1.LeaveOutRequest{Nodes: nodes, Reason: reason[1], Note: "--drop-rows: " + reason[1]})
			if err != nil {
				return err
			}
			d.alreadySent = d.alreadySent + len(res.GetSucceeded())
			running = running + len(res.GetRunning())
			dropped -= len(res.GetSucceeded()) + len(res.GetRunning())
		}
	}
	line := fmt.Sprintf("%s%s: %s %s", r.enginePrefix(), d.entry.Path(), verb, english.Count(dropped, "row"))
	if running > 0 {
		line += "; " + english.Count(running, "other email") + " already being sent may still arrive"
	}
	if d.alreadySent > 0 {
		line += "; already sent: " + english.Number(d.alreadySent)
	}
	r.sayf("%s", line)
	return nil
}

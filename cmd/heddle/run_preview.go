package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/limittext"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// sampleJob is a finished job, as --dry-run shows it and --try sends it.
type sampleJob struct {
	title string
	job   *heddlev1.JobSpec
	isRow bool
}

// samples returns the jobs of the first rows of each list, and the jobs that have no rows.
func (r *fileRun) samples() ([]sampleJob, error) {
	var all []sampleJob
	for _, e := range r.file.AllEntries() {
		if e.Wait != nil || e.Run != nil || !e.Checked() {
			continue
		}
		rows, areOfList := e.SampleRows()
		for _, row := range rows {
			s := sampleJob{title: e.Path(), isRow: areOfList}
			if s.isRow {
				s.title += fmt.Sprintf(", row %d", row.Number)
			}
			var err error
			s.job, err = e.Preview(row)
			if err != nil {
				return nil, usageErrorf("%s: %w", s.title, err)
			}
			all = append(all, s)
		}
	}
	return all, nil
}

func (r *fileRun) printDryRun(ctx context.Context) error {
	if r.format != output.Table {
		return usageErrorf("--dry-run prints only human-readable text; omit --output")
	}
	joining, isStale, err := r.previewJoin(ctx)
	if err != nil && !dial.NoAnswer(err) {
		return err
	}
	if err := r.readRows(ctx); err != nil {
		return err
	}
	if r.replace { // as in joinOrSubmit
		if err := r.correctSeries(ctx); err != nil && !dial.NoAnswer(err) {
			return err
		}
	}
	samples, err := r.samples()
	if err != nil {
		return err
	}
	g := output.Grid{Columns: []output.Column{{Title: "job"}, {Title: "after"}, {Title: "what"}}}
	for _, e := range r.file.AllEntries() {
		g.Rows = append(g.Rows, []string{e.Path(), afterText(e), r.entryText(e)})
	}
	if err := r.out.Grid(g); err != nil {
		return err
	}
	for _, s := range samples {
		if isStale {
			s.title += " (from the current files, not from the existing run: see below)"
		}
		fmt.Fprintln(r.out)
		if err := errors.Join(r.out.Line("%s:", s.title), r.out.Fields(argumentFields("  ", s.job.GetArgs()))); err != nil {
			return err
		}
	}
	fmt.Fprintln(r.out)
	notes, limits, err := r.engineNotesAndLimits(ctx, samples)
	if dial.NoAnswer(err) {
		notes, err = []string{"the engine is not responding, so its limits, workers and runs are not known"}, nil
	}
	if least := r.file.Shortest(limits, r.now); least > 0 {
		notes = append(notes, "because of limits, pauses and sleeps, the run takes "+when.Span(least)+" or longer")
	}
	for _, note := range slices.Concat(notes, joining, []string{"nothing was submitted"}) {
		err = errors.Join(err, r.out.Line("%s", note))
	}
	return err
}

func afterText(e *workfile.Entry) string {
	var parents []string
	for _, p := range e.After {
		parents = append(parents, strings.TrimSpace(p.Name+" "+strings.Join(p.Words, " or ")))
	}
	if e.Need > 0 {
		return fmt.Sprintf("%d of %s", e.Need, strings.Join(parents, ", "))
	}
	return strings.Join(parents, ", ")
}

func (r *fileRun) entryText(e *workfile.Entry) string {
	if e.Run != nil && e.Run.Ahead != nil && e.Run.Ahead.Series != nil {
		return "reads " + filepath.Base(e.Run.File) + " and its list, and starts a run for each new row"
	}
	if e.Run != nil {
		return "reads " + filepath.Base(e.Run.File) + " and its lists when it starts, and runs that workflow"
	}
	if e.Each != nil && !e.Checked() {
		return e.Kind + " for each row of " + filepath.Base(e.Each.File)
	}
	if e.Wait != nil {
		w, _ := e.Waiting() // readRows has checked it
		switch {
		case w.GetQuestion() != nil:
			return "asks: " + w.GetQuestion().GetTitle()
		case w.GetSignal() != "":
			return "waits for the signal " + w.GetSignal()
		case w.GetEnded() != nil:
			return "waits for " + targetText(w.GetEnded())
		case w.GetUntil() != nil:
			return "sleeps until " + when.Show(w.GetUntil().AsTime(), r.now)
		}
		return "sleeps for " + when.Span(w.GetFor().AsDuration())
	}
	if e.Each == nil {
		return e.Kind
	}
	text := e.Kind + " for " + english.Count(e.Rows.Jobs, "row")
	var sizes []string
	for _, size := range e.Stages() {
		sizes = append(sizes, english.Number(size))
	}
	if len(sizes) == 1 {
		return text
	}
	text += ", in stages of " + strings.Join(sizes, " + ")
	if e.Each.Ask {
		return text + ", with an approval between stages"
	} else if e.Each.Pause != nil {
		return text + ", " + when.Span(e.Each.Pause.AsDuration()) + " apart"
	}
	return text
}

// maxArgumentLines is how much of a long argument --dry-run prints.
const maxArgumentLines = 30

// argumentFields lists the values in JSON by their paths.
func argumentFields(name string, raw json.RawMessage) (fields [][2]string) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	var text string
	switch {
	case json.Unmarshal(raw, &object) == nil && len(object) > 0:
		if strings.TrimSpace(name) != "" {
			name += "."
		}
		// The recipient comes before the letter.
		for _, key := range slices.SortedFunc(maps.Keys(object), func(a, b string) int {
			first := []string{"subject", "to", "from", "program", "url"}
			return cmp.Or(slices.Index(first, b)-slices.Index(first, a), cmp.Compare(a, b))
		}) {
			fields = append(fields, argumentFields(name+key, object[key])...)
		}
		return fields
	case json.Unmarshal(raw, &list) == nil && len(list) > 0:
		for _, item := range list {
			fields = append(fields, argumentFields(name, item)...)
		}
		return fields
	case json.Unmarshal(raw, &text) != nil:
		text = string(raw)
	case strings.HasSuffix(name, ".base64"):
		text = "(about " + english.Count(len(text)*3/4, "byte") + ")"
	}
	if lines := strings.Split(strings.TrimRight(text, "\n"), "\n"); len(lines) > maxArgumentLines {
		text = strings.Join(lines[:maxArgumentLines], "\n") + "\n(and " + english.Count(len(lines)-maxArgumentLines, "more line") + ")"
	}
	return [][2]string{{name, strings.TrimRight(text, "\n")}}
}

// engineNotesAndLimits returns what the user should know before a run, and the limits that it would have.
func (r *fileRun) engineNotesAndLimits(ctx context.Context, samples []sampleJob) (notes []string, limits []*heddlev1.Limit, err error) {
	notes, err = r.missingWorkerNotes(ctx, samples)
	if err != nil {
		return nil, r.file.Limits, err
	}
	missing, existing, err := r.missingLimits(ctx, r.e, r.file.AllLimits())
	for _, l := range missing {
		notes = append(notes, fmt.Sprintf("the limit %s would be created: %s", l.GetMatch(), limittext.Whole(l)))
	}
	return notes, append(existing, missing...), err
}

// missingWorkerNotes returns a note for each kind of the file that no worker serves.
func (r *fileRun) missingWorkerNotes(ctx context.Context, samples []sampleJob) (notes []string, err error) {
	workers, err := r.e.Sessions.List(ctx, connect.NewRequest(&heddlev1.SessionServiceListRequest{}))
	if isDenied(err) {
		return []string{"this token cannot list workers, so the command cannot check that a worker serves these jobs"}, nil
	}
	if err != nil {
		return nil, err
	}
	notes = append(notes, missingReaderWarnings(r.file, workers.Msg.GetSessions())...)
	defaults := visibleKindDefaults(ctx, r.e)
	for _, s := range samples {
		kinds := []string{s.job.GetKind()}
		if s.isRow && placeholder.Ready(s.job.GetKind()) {
			kinds = append(kinds, placeholder.Kind)
		}
		for _, kind := range kinds {
			queue := cmp.Or(s.job.GetQueue(), defaults.Get(kind).GetQueue(), "default")
			note := fmt.Sprintf("no worker serves the kind %s in the queue %s", kind, queue)
			if !slices.Contains(notes, note) && !slices.ContainsFunc(workers.Msg.GetSessions(), func(w *heddlev1.Session) bool { return serves(w, kind, queue) }) {
				notes = append(notes, note)
			}
		}
	}
	return notes, nil
}

package readyworker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/internal/ownrun"
	"github.com/heddle-io/heddle/internal/series"
	heddle "github.com/heddle-io/heddle/sdk"
)

// checkBlankExcept returns an error if a file of except was blank when it was last read, although it has had rows before.
// If all its files are blank, rows under an earlier name count too.
func checkBlankExcept(ctx context.Context, file *workfile.File) error {
	blank, areAll := file.BlankExcepts()
	if len(blank) == 0 {
		return nil
	}
	var facts []string
	for _, name := range blank {
		facts = append(facts, series.Fact(file.Name, series.HasExcepted, name))
	}
	anyHadRows := series.Fact(file.Name, series.HasExcepted, "")
	held, err := remembered(ctx, file.Name, append(facts, anyHadRows)...)
	if errors.Is(err, heddle.ErrDenied) { // A worker that may not start rows cannot ask, but still runs their jobs.
		return nil
	}
	if err != nil {
		return err
	}
	at := slices.IndexFunc(facts, func(fact string) bool { return held[fact] })
	if at < 0 && (!areAll || !held[anyHadRows]) {
		return nil
	}
	return fmt.Errorf("the except of %s used to have rows, but %s now has only empty lines; restore it or, to leave nobody out, give it the header line %s",
		file.Name, blank[max(at, 0)], file.IDColumn())
}

const exceptedMeanwhile = "except now lists this row, so its job does not run; give it up"

// checkExcept fails the job of a series if except has got its row since the job was added. Every retry passes here,
// whoever has asked for it, and so does a job that was held back. cells are those that the job is about to use.
func (f *filler) checkExcept(ctx context.Context, job heddle.Info, cells map[string]string) error {
	if job.Headers[series.ReaderHeader] == "" || len(f.folders) == 0 {
		return nil
	}
	isExcepted, err := f.isExcepted(ctx, job, cells)
	switch {
	case isExcepted:
		return heddle.NoRetry(ownrun.WithSummary(errors.New(exceptedMeanwhile), exceptedMeanwhile))
	case job.Attempt <= 1: // The files were read for this attempt, so one that is half written now must not cost it.
		return nil
	}
	return err
}

// isExcepted reports whether except lists the row of a job. It reports false if this worker may not read the file.
func (f *filler) isExcepted(ctx context.Context, job heddle.Info, cells map[string]string) (bool, error) {
	result, err := runKind.ResultOf(ctx, f.client.Run(job.WorkflowID), job.Headers[series.ReaderHeader])
	if errors.Is(err, heddle.ErrNoResult) || errors.Is(err, heddle.ErrNotFound) {
		return false, nil
	}
	if err != nil || result.ReadForRow == nil || !f.folders.has(result.ReadForRow.File) {
		return false, err
	}
	file, err := workfile.ReadForJob(*result.ReadForRow, f.folders.check, time.Now())
	if err != nil {
		return false, err
	}
	defer file.Close()
	row, hasRow := workfile.RowOf(job.Headers)
	if !hasRow || !file.HasExcept() {
		return false, nil
	}
	rows := []workfile.Row{row}
	if changed := file.WithCells(row, cells); !slices.Equal(changed.Cells, row.Cells) {
		rows = append(rows, changed)
	}
	for _, row := range rows {
		if isExcepted, err := file.Excepts(ctx, row); err != nil || isExcepted {
			return isExcepted, err
		}
	}
	return false, checkBlankExcept(ctx, file)
}

package shop

import (
	"bufio"
	"context"
	"database/sql"
	"io"
	"iter"
	"os"
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

func outcomes(ctx context.Context, run *heddle.Run) (heddle.Outcome, error) {
	run.Wait(ctx)                            // want the outcome of Wait is discarded
	if _, err := run.Wait(ctx); err != nil { // want the outcome of Wait is discarded
		return 0, err
	}
	if outcome, _ := run.Wait(ctx); outcome != heddle.Succeeded {
		return outcome, nil
	}
	return run.Wait(ctx)
}

func jobsOfRows(*sql.Rows) iter.Seq2[heddle.Job, error] { return nil }
func readJobs(io.Reader) []heddle.Job                   { return nil }

func closesRows(ctx context.Context, rows *sql.Rows) error {
	defer rows.Close()
	heddle.Then(ctx).AddSeq(jobsOfRows(rows)) // want closed rows
	return heddle.AddNow(ctx, "rows", func(g *heddle.Group) { g.AddSeq(jobsOfRows(rows)) })
}

func closesRowsAtTheEnd(ctx context.Context, rows *sql.Rows) error {
	heddle.NewWorkflow("rows").AddSeq(jobsOfRows(rows))
	heddle.Then(ctx).AddSeq(jobsOfRows(rows)) // want closed rows
	return rows.Close()
}

func closesFile(ctx context.Context, file *os.File) {
	defer func() { _ = file.Close() }()
	lines := bufio.NewScanner(file)
	jobs := func(yield func(heddle.Job) bool) {
		for lines.Scan() && yield(Pay.Job(1)) {
		}
	}
	batch := heddle.Then(ctx).Batch("lines")
	batch.AddAll(jobs) // want closed file
	batch.AddAll(slices.Values(readJobs(file)))
}

func closesInIterator(ctx context.Context, rows *sql.Rows) error {
	if rows.Err() != nil {
		return rows.Close()
	}
	heddle.Then(ctx).AddSeq(func(yield func(heddle.Job, error) bool) {
		defer rows.Close()
		jobsOfRows(rows)(yield)
	})
	return nil
}

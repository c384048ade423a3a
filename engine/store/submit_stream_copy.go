package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

const (
	// copyThresholdBytes is how many bytes of rows are gathered before a COPY sends them.
	copyThresholdBytes = 1 << 20
	// idleCopyThresholdBytes replaces it for jobs while no COPY is running, so that Postgres does not wait for long.
	idleCopyThresholdBytes = 64 << 10
	// sendEverything is the threshold for the last call of sendBuffers.
	sendEverything = 0
)

// sendBuffers sends the buffers that have more than thresholdBytes.
func (st *streamedSubmission) sendBuffers(ctx context.Context, thresholdBytes int) error {
	if err := st.sendJobs(ctx, thresholdBytes); err != nil {
		return err
	}
	if st.payloads.Exceeds(thresholdBytes) {
		if err := st.copyNow(ctx, &st.payloads, "payloads", create.PayloadColumns); err != nil {
			return err
		}
	}
	if err := st.sendEdges(ctx, thresholdBytes); err != nil {
		return err
	}
	if thresholdBytes != sendEverything && st.tags.Len()+st.waits.Len() < create.TagsPerStatement {
		return nil
	}
	if err := st.awaitJobsCopy(); err != nil {
		return err
	}
	if err := st.waits.Insert(ctx, db.New(st.tx)); err != nil {
		return err
	}
	return st.tags.Insert(ctx, db.New(st.tx))
}

// sendJobs sends the jobs in the background, so that Postgres inserts them while the next ones are planned.
// With sendEverything, it waits for the COPY.
func (st *streamedSubmission) sendJobs(ctx context.Context, thresholdBytes int) error {
	postgresIsIdle := st.jobsCopy == nil || len(st.jobsCopy.done) > 0
	if postgresIsIdle {
		thresholdBytes = min(thresholdBytes, idleCopyThresholdBytes)
	}
	if !st.jobs.Exceeds(thresholdBytes) {
		return nil
	}
	if thresholdBytes == sendEverything {
		return st.copyNow(ctx, &st.jobs, "jobs", create.JobColumns)
	}
	if err := st.awaitJobsCopy(); err != nil {
		return err
	}
	full := st.jobs
	st.jobs = st.spareJobs
	st.jobs.Reset()
	st.jobsCopy = startBackgroundCopy(ctx, st.tx, full)
	return nil
}

func (st *streamedSubmission) sendEdges(ctx context.Context, thresholdBytes int) error {
	if !st.edges.Exceeds(thresholdBytes) {
		return nil
	}
	// This wait comes first, so that an error of the jobs is not taken for one of the edges.
	if err := st.awaitJobsCopy(); err != nil {
		return err
	}
	err := st.copyNow(ctx, &st.edges, "edges", create.EdgeColumns)
	if pg.Code(err) == pg.CodeUnique {
		return tables.Invalid("two edges between the same pair of nodes: merge them into one edge with both conditions")
	}
	return err
}

// copyNow waits until the connection is free, sends a buffer, and empties it.
func (st *streamedSubmission) copyNow(ctx context.Context, buffer *create.CopyBuffer, table, columns string) error {
	if err := st.awaitJobsCopy(); err != nil {
		return err
	}
	if err := buffer.Send(ctx, st.tx, table, columns); err != nil {
		return err
	}
	buffer.Reset()
	return nil
}

// backgroundCopy is a COPY of jobs in a goroutine of its own.
type backgroundCopy struct {
	rows create.CopyBuffer
	done chan error // gets the result of the COPY
}

// startBackgroundCopy starts a goroutine that copies jobs. The connection is busy until awaitJobsCopy.
func startBackgroundCopy(ctx context.Context, tx pgx.Tx, rows create.CopyBuffer) *backgroundCopy {
	c := &backgroundCopy{rows: rows, done: make(chan error, 1)}
	go func() { c.done <- c.rows.Send(ctx, tx, "jobs", create.JobColumns) }()
	return c
}

// awaitJobsCopy waits for the background COPY, if there is one, and returns its error. The connection is free afterwards.
func (st *streamedSubmission) awaitJobsCopy() error {
	if st.jobsCopy == nil {
		return nil
	}
	err := <-st.jobsCopy.done
	st.spareJobs = st.jobsCopy.rows
	st.jobsCopy = nil
	return err
}

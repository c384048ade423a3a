package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
)

// riverPipeline runs the pipeline without job dependencies, which need River Pro. An item's first job inserts its second
// one as a unique job, which costs half as much as inserting it in a completion transaction.
//
// In the bulk pipeline, a coordinating job waits for the first stage, reads its recorded outputs in one query, and
// inserts the second stage with COPY.
type riverPipeline struct {
	riverSystem
	worker *river.Client[pgx.Tx]
	sums   chan int // receives each sum after it is committed
}

// These are the arguments of the pipeline's jobs. Run is the id of the producer job.
type (
	riverList    pipelineSpec
	riverExtract struct {
		Run         int64
		Item        int
		IsBulk      bool
		IsRealistic bool `json:",omitempty"`
	}
	riverAdvance   struct{ Run int64 }
	riverTransform struct {
		Run             int64
		Item, Extracted int
		Text            string `json:",omitempty"` // the rest of the first result, in the realistic pipeline
	}
	riverSum struct{ Run int64 }
)

func (riverList) Kind() string      { return "list" }
func (riverExtract) Kind() string   { return "extract" }
func (riverAdvance) Kind() string   { return "advance" }
func (riverTransform) Kind() string { return "transform" }
func (riverSum) Kind() string       { return "sum" }

func (p *riverPipeline) open(ctx context.Context, dsn string, o options) (err error) {
	if err := p.riverSystem.open(ctx, dsn, o); err != nil {
		return err
	}
	p.sums = make(chan int, 1)
	handlers := river.NewWorkers()
	river.AddWorker(handlers, river.WorkFunc(p.list))
	river.AddWorker(handlers, river.WorkFunc(p.extract))
	river.AddWorker(handlers, river.WorkFunc(p.advance))
	river.AddWorker(handlers, river.WorkFunc(p.transform))
	river.AddWorker(handlers, river.WorkFunc(p.sum))
	p.worker, err = startRiver(ctx, p.pool, handlers, o.slots)
	return err
}

func (p *riverPipeline) close() {
	if p.worker != nil {
		if err := p.worker.Stop(context.Background()); err != nil {
			slog.Error("stop river", "error", err)
		}
	}
	p.riverSystem.close()
}

func (p *riverPipeline) pipeline(ctx context.Context, spec pipelineSpec) (int, error) {
	if _, err := p.client.Insert(ctx, riverList(spec), nil); err != nil {
		return 0, err
	}
	select {
	case total := <-p.sums:
		return total, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (p *riverPipeline) list(ctx context.Context, job *river.Job[riverList]) error {
	var stage []river.InsertManyParams
	for _, item := range listItems(job.Args.Items) {
		stage = append(stage, river.InsertManyParams{Args: riverExtract{Run: job.ID, Item: item, IsBulk: job.Args.IsBulk, IsRealistic: job.Args.IsRealistic}})
	}
	last := fetchedLast(riverSum{Run: job.ID})
	if job.Args.IsBulk {
		last = fetchedLast(riverAdvance{Run: job.ID})
	}
	return completeAndInsert(ctx, p, job, append(stage, last))
}

func (p *riverPipeline) extract(ctx context.Context, job *river.Job[riverExtract]) error {
	extracted := extract(job.Args.Item)
	if job.Args.IsBulk {
		return river.RecordOutput(ctx, extracted)
	}
	next := riverTransform{Run: job.Args.Run, Item: job.Args.Item, Extracted: extracted}
	if job.Args.IsRealistic {
		next.Text = fetchDocument(extracted).Text
	}
	_, err := p.worker.Insert(ctx, next, &river.InsertOpts{UniqueOpts: river.UniqueOpts{ByArgs: true}})
	return err
}

func (*riverPipeline) transform(ctx context.Context, job *river.Job[riverTransform]) error {
	value := transform(job.Args.Item, job.Args.Extracted)
	if job.Args.Text != "" {
		return river.RecordOutput(ctx, fetchDocument(value))
	}
	return river.RecordOutput(ctx, value)
}

func (p *riverPipeline) advance(ctx context.Context, job *river.Job[riverAdvance]) error {
	run := job.Args.Run
	if err := p.awaitItems(ctx, run); err != nil {
		return err
	}
	rows, _ := p.pool.Query(ctx, `select (args->'Item')::int8, (metadata->'output')::int8 from river_job
		where kind = 'extract' and (args->'Run')::int8 = $1`, run) // CollectRows returns the error
	stage, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (river.InsertManyParams, error) {
		args := riverTransform{Run: run}
		err := row.Scan(&args.Item, &args.Extracted)
		return river.InsertManyParams{Args: args}, err
	})
	if err != nil {
		return err
	}
	return completeAndInsert(ctx, p, job, append(stage, fetchedLast(riverSum{Run: run})))
}

func (p *riverPipeline) sum(ctx context.Context, job *river.Job[riverSum]) error {
	if err := p.awaitItems(ctx, job.Args.Run); err != nil {
		return err
	}
	var total int
	err := p.pool.QueryRow(ctx, `select sum(coalesce(metadata->'output'->'Value', metadata->'output')::int8)::int8 from river_job
		where kind = 'transform' and (args->'Run')::int8 = $1`, job.Args.Run).Scan(&total)
	if err != nil {
		return err
	}
	if err := river.RecordOutput(ctx, total); err != nil {
		return err
	}
	if err := completeAndInsert(ctx, p, job, nil); err != nil {
		return err
	}
	p.sums <- total
	return nil
}

// awaitItems polls until no item of a run has an unfinished job. JobSnooze would wait for River's next batch of completions.
func (p *riverPipeline) awaitItems(ctx context.Context, run int64) error {
	for {
		var unfinished bool
		err := p.pool.QueryRow(ctx, `select exists (select from river_job
			where state in ('available', 'running', 'retryable', 'scheduled') and kind in ('extract', 'transform') and (args->'Run')::int8 = $1)`,
			run).Scan(&unfinished)
		if err != nil || !unfinished {
			return err
		}
		receive(ctx, time.After(20*time.Millisecond))
	}
}

// fetchedLast gives a coordinating job a lower priority, so that it polls only after its whole stage has started.
func fetchedLast(args river.JobArgs) river.InsertManyParams {
	return river.InsertManyParams{Args: args, InsertOpts: &river.InsertOpts{Priority: 2}}
}

// completeAndInsert completes a job and inserts its successors in one transaction.
func completeAndInsert[A river.JobArgs](ctx context.Context, p *riverPipeline, job *river.Job[A], next []river.InsertManyParams) error {
	return pgx.BeginFunc(ctx, p.pool, func(tx pgx.Tx) error {
		if len(next) > 0 {
			if _, err := p.client.InsertManyFastTx(ctx, tx, next); err != nil {
				return err
			}
		}
		_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
		return err
	})
}

package main

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

// dbosCaller is DBOS Transact in its fastest way: workflows start at once in this process, without a queue.
type dbosCaller struct {
	ctx dbos.Context
	got sync.Map // by the number of a listener: func()
}

func (d *dbosCaller) open(ctx context.Context, dsn string, _ options) (err error) {
	d.ctx, err = dbos.NewContext(ctx, dbos.Config{AppName: "bench", DatabaseURL: dsn, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	dbos.RegisterWorkflow(d.ctx, dbosSteps)
	dbos.RegisterWorkflow(d.ctx, dbosAdd)
	dbos.RegisterWorkflow(d.ctx, d.listener)
	dbos.RegisterWorkflow(d.ctx, dbosPipeline)
	dbos.RegisterWorkflow(d.ctx, dbosChunk)
	return dbos.Launch(d.ctx)
}

func (d *dbosCaller) close() {
	if d.ctx != nil {
		_ = dbos.Shutdown(d.ctx, time.Second) // listeners never end
	}
}

func (d *dbosCaller) enginePids() []int { return nil }

func dbosAdd(_ dbos.Context, n int) (int, error) { return n + 1, nil }

func dbosSteps(ctx dbos.Context, a work) (n int, err error) {
	n = a.N
	for i := 0; i < a.Steps && err == nil; i++ {
		n, err = dbos.RunAsStep(ctx, func(context.Context) (int, error) { return n + 1, nil })
	}
	for i := 0; i < a.Row && err == nil; i++ {
		var child dbos.WorkflowHandle[int]
		child, err = dbos.RunWorkflow(ctx, dbosAdd, n)
		if err == nil {
			n, err = child.GetResult()
		}
	}
	var children []dbos.WorkflowHandle[int]
	for range a.Children {
		child, err := dbos.RunWorkflow(ctx, dbosAdd, 0)
		if err != nil {
			return 0, err
		}
		children = append(children, child)
	}
	for _, c := range children {
		one, err := c.GetResult()
		if err != nil {
			return 0, err
		}
		n += one
	}
	return n, err
}

func (d *dbosCaller) listener(ctx dbos.Context, n int) (int, error) {
	for {
		if _, err := dbos.Recv[int](ctx, "ping", time.Hour); err != nil {
			return 0, err
		}
		_, err := dbos.RunAsStep(ctx, func(context.Context) (int, error) {
			got, _ := d.got.Load(n)
			got.(func())()
			return 0, nil
		})
		if err != nil {
			return 0, err
		}
	}
}

func (d *dbosCaller) call(_ context.Context, s shape, n int) (int, error) {
	run, err := dbos.RunWorkflow(d.ctx, dbosSteps, s.work(n))
	if err != nil {
		return 0, err
	}
	return run.GetResult()
}

func (d *dbosCaller) listen(_ context.Context, n int, got func()) (func(context.Context) error, error) {
	d.got.Store(n, got)
	run, err := dbos.RunWorkflow(d.ctx, d.listener, n)
	return func(context.Context) error { return dbos.Send(d.ctx, run.GetWorkflowID(), 0, "ping") }, err
}

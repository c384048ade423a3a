package main

import (
	"context"
	"time"
)

// meter writes into a result what the measured part of a run has taken.
type meter struct {
	pg        *postgres
	processes processes
	options   options
	result    *Result
}

// measure runs do, which works through a known number of jobs.
func (m *meter) measure(ctx context.Context, jobs int, do func() error) error {
	r := m.result
	walBefore, err := m.pg.wal(ctx)
	if err != nil {
		return err
	}
	stopProfile := profileHere(m.options, r)
	defer stopProfile()
	cpuBefore := m.processes.cpu()
	began := time.Now()
	if err := do(); err != nil {
		return err
	}
	r.Seconds = time.Since(began).Seconds()
	r.CPU = m.processes.cpu().perJob(cpuBefore, jobs)
	r.Jobs = jobs
	r.Rate = float64(jobs) / r.Seconds
	walAfter, err := m.pg.wal(ctx)
	if err != nil {
		return err
	}
	r.WALBytes = float64(walAfter-walBefore) / float64(jobs)
	return nil
}

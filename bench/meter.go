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
	return m.measureAndCount(ctx, func() (int, error) { return jobs, do() })
}

// measureAndCount runs do, which returns how many jobs have finished meanwhile.
func (m *meter) measureAndCount(ctx context.Context, do func() (int, error)) error {
	r := m.result
	finishRecording, err := m.pg.record(ctx)
	if err != nil {
		return err
	}
	stopProfile := profileHere(m.options, r)
	defer stopProfile()
	cpuBefore := m.processes.cpu()
	began := time.Now()
	r.Jobs, err = do()
	if err != nil {
		return err
	}
	r.Seconds = time.Since(began).Seconds()
	r.CPU = m.processes.cpu().perJob(cpuBefore, r.Jobs)
	r.Rate = float64(r.Jobs) / r.Seconds
	return finishRecording(r)
}

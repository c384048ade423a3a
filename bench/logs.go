package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// So many jobs run at once, and log so many lines each, spread over nine tenths of -seconds.
// The rest is for their last lines and their ends: the run waits for those, and no other work is
// submitted after -seconds.
const (
	talkers   = 10_000
	talkLines = 100
)

// talk says when a job logs its first line, and the others.
type talk struct{ First, Every time.Duration }

var talkKind = heddle.NewKind[talk, heddle.None]("talk", heddle.JobOptions{Queue: "talkers"})

// logs: steady, while the jobs of a second worker process log and report their progress.
func logs(ctx context.Context, s system, o options, r *Result) error {
	h, ok := s.(*heddleSystem)
	if !ok {
		return errors.New("this peer stores no logs; use -peer heddle,heddle-silent")
	}
	wf := heddle.NewWorkflow("talkers")
	every := time.Duration(o.seconds) * time.Second * 9 / 10 / talkLines
	for n := range talkers {
		wf.Add(talkKind.Job(talk{First: time.Duration(n) * every / talkers, Every: every}))
	}
	run, err := h.client.Submit(ctx, wf)
	if err != nil {
		return err
	}
	w, err := startWorker(ctx, talking{h}, o)
	if err != nil {
		return err
	}
	defer w.stop()
	if err := w.wait(ctx, func(e *events) bool { return e.jobs == talkers }); err != nil {
		return err
	}
	w.before = w.cpu()
	if err := steady(ctx, s, o, r); err != nil {
		return err
	}
	r.CPU.Talker = w.cpu().perJob(w.before, r.Jobs).Worker
	w.stop()
	if h.silent {
		return nil
	}
	return allStored(ctx, run)
}

// allStored makes sure that no time was saved by dropping lines.
func allStored(ctx context.Context, run *heddle.Run) error {
	lines := 0
	for _, err := range run.Logs(ctx, "") {
		if err != nil {
			return err
		}
		lines++
	}
	p, err := run.Progress(ctx, "")
	if want := talkers * talkLines; err == nil && (lines != want || p.Done != int64(want)) {
		err = fmt.Errorf("%d lines and a progress of %d are stored, want %d", lines, p.Done, want)
	}
	return err
}

// talking is a system whose worker process runs the jobs that log.
type talking struct{ *heddleSystem }

func (s talking) workerArgs() []string {
	peer := "talker"
	if s.silent {
		peer = "silent-talker"
	}
	return []string{"-peer", peer, "-target", strings.Join(s.urls, ",")}
}

// enginePids leaves the engines to be measured with the other worker.
func (talking) enginePids() []int { return nil }

// talkWorker is that process. A silent one prints the same lines, but tells the engine nothing.
func talkWorker(silent bool) func(context.Context, string, *recorder) error {
	return func(ctx context.Context, urls string, rec *recorder) error {
		c, err := heddle.NewClient(heddle.ClientConfig{Addrs: strings.Split(urls, ","), Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
		if err != nil {
			return err
		}
		defer c.Close()
		w := heddle.NewWorker(c, heddle.WorkerConfig{Queues: []string{"talkers"}, Slots: talkers, NoJobLogs: silent})
		var running atomic.Int64
		all := make(chan struct{})
		talkKind.Do(w, func(ctx context.Context, t talk) error {
			rec.noop()
			if running.Add(1) == talkers {
				close(all)
			}
			<-all
			<-time.After(t.First)
			tick := time.NewTicker(t.Every)
			defer tick.Stop()
			for i := range talkLines {
				if i > 0 {
					<-tick.C
				}
				heddle.Logger(ctx).Info("a contact was imported", "row", i, "email", "somebody@example.com")
				if !silent {
					heddle.Progress(ctx, int64(i+1), talkLines, "contacts")
				}
			}
			return nil
		})
		return w.Run(ctx)
	}
}

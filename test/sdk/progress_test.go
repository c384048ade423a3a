package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

var load = heddle.NewKind[int, string]("m.load", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Millisecond}}})

// loggedLines is how many lines the second attempt in TestLogsOfAttempts logs.
const loggedLines = 3000

// People see while a job runs how far it is and what it logs, and afterwards why its first
// attempt failed. Of many lines, the first and the last ones are kept.
func TestLogsOfAttempts(t *testing.T) {
	p := openShared(t)
	seen, more := make(chan struct{}), make(chan struct{})
	tries := 0
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		load.Handle(w, func(ctx context.Context, _ int) (string, error) {
			log := heddle.Logger(ctx)
			tries++
			if tries == 1 {
				log.With("file", "a b.csv").WithGroup("at").Error("cannot read", "line", 7, slog.Group("column", "name", "price"))
				log.Debug("the worker's logger does not print this")
				heddle.Progress(ctx, 7, 10, "reading")
				return "", errors.New("bad file")
			}
			heddle.Progress(ctx, 1, 4, "loading")
			log.Info("begun")
			<-seen
			for i := 2; i < loggedLines; i++ {
				log.Info("row", "n", i)
			}
			log.Info(strings.Repeat("x", 5000))
			heddle.Progress(ctx, 4, 4, "loaded\x00")
			<-more
			return "", nil
		})
	})
	run := p.submit(load.Job(1))
	var followed []heddle.LogLine
	for line, err := range run.FollowLogs(p.ctx, "") {
		if err != nil {
			t.Fatal(err)
		}
		followed = append(followed, line)
		if line.Text == "begun" {
			if now, err := run.Progress(p.ctx, ""); err != nil || now != (heddle.JobProgress{Done: 1, Total: 4, Note: "loading"}) {
				t.Errorf("progress of the running job: %+v, %v", now, err)
			}
			close(seen)
		}
		if strings.HasPrefix(line.Text, "xxx") {
			if len(line.Text) != 4096 || !strings.HasSuffix(line.Text, "x (cut)") {
				t.Errorf("a long line has %d bytes", len(line.Text))
			}
			close(more)
		}
	}
	checkLines(t, followed)
	p.ends(run, heddle.Succeeded)
	var kept []heddle.LogLine
	for line, err := range run.Logs(p.ctx, "") {
		if err != nil {
			t.Fatal(err)
		}
		kept = append(kept, line)
	}
	checkLines(t, kept)
	// The engine deletes lines in the pieces in which the worker sent them. So up to 899 more
	// than the first 100 and the last 900 remain, depending on when the worker sent.
	if len(kept) > 1+100+899+900 {
		t.Errorf("%d lines are kept", len(kept))
	}
	p.shows(run, "", heddle.JobProgress{Done: 4, Total: 4, Note: "loaded\uFFFD"})
}

// shows waits until a node has the given progress, which may arrive after the end of its job.
func (p *place) shows(run *heddle.Run, path string, want heddle.JobProgress) {
	p.t.Helper()
	for last := (heddle.JobProgress{}); last != want; {
		got, err := run.Progress(p.ctx, path)
		if err != nil {
			p.t.Fatalf("the progress of %q is %+v, want %+v: %v", path, last, want, err)
		}
		last = got
	}
}

// checkLines checks the lines of TestLogsOfAttempts. Only lines in the middle of the second
// attempt may be missing, and the next line must say how many.
func checkLines(t *testing.T, lines []heddle.LogLine) {
	t.Helper()
	if len(lines) < 1+100+900 {
		t.Fatalf("only %d lines", len(lines))
	}
	for i, want := range []string{`1 ERROR cannot read file="a b.csv" at.line=7 at.column.name=price`, "2 INFO begun"} {
		if got := fmt.Sprint(lines[i].Attempt, " ", lines[i].Level, " ", lines[i].Text); got != want {
			t.Fatalf("line %q, want %q", got, want)
		}
	}
	number := 0
	for _, line := range lines[1:] {
		if line.Dropped > 0 && (number < 100 || number+line.Dropped > loggedLines-900) {
			t.Fatalf("%d lines are missing after line %d", line.Dropped, number)
		}
		number += line.Dropped + 1
		if number > 1 && number < loggedLines && line.Text != fmt.Sprint("row n=", number) {
			t.Fatalf("line %d is %.50q", number, line.Text)
		}
	}
	if number != loggedLines {
		t.Errorf("the last line has the number %d, want %d", number, loggedLines)
	}
}

// A batch shows the sum of its jobs, those that have ended included, and nested ones.
func TestProgressOfABatch(t *testing.T) {
	p := openWith(t, func(c *engine.Config) { c.HidePayloads = true })
	hold := make(chan struct{})
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		load.Handle(w, func(ctx context.Context, n int) (string, error) {
			heddle.Progress(ctx, int64(n), 100, "")
			if n%2 == 0 {
				<-hold
			}
			heddle.Progress(ctx, 100, 100, "")
			return "", nil
		})
	})
	wf := heddle.NewWorkflow("import")
	files := wf.Batch("files")
	files.Add(load.Job(10))
	more := files.Batch("more")
	more.Add(load.Job(11))
	more.Add(load.Job(12))
	wf.Add(load.Job(20, heddle.JobOptions{Name: "other"}))
	run := p.submit(wf)
	p.shows(run, "files", heddle.JobProgress{Done: 10 + 100 + 12, Total: 300})
	p.shows(run, "files/more", heddle.JobProgress{Done: 100 + 12, Total: 200})
	p.shows(run, "", heddle.JobProgress{Done: 10 + 100 + 12 + 20, Total: 400})
	close(hold)
	p.ends(run, heddle.Succeeded)
	p.shows(run, "files", heddle.JobProgress{Done: 300, Total: 300})
	p.shows(run, "", heddle.JobProgress{Done: 400, Total: 400})
	p.shows(run, "other", heddle.JobProgress{Done: 100, Total: 100})
}

// Handlers report before each item, so their last report is incomplete. Only a job that did not succeed stays so.
func TestSuccessCompletesProgress(t *testing.T) {
	p := openShared(t)
	hold := make(chan struct{})
	const succeeds, fails, waits = 1, 2, 3
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		load.Handle(w, func(ctx context.Context, n int) (string, error) {
			heddle.Progress(ctx, int64(n), 10, "")
			switch n {
			case fails:
				return "", heddle.NoRetry(errors.New("bad file"))
			case waits:
				<-hold
			}
			return "", nil
		})
	})
	wf := heddle.NewWorkflow("import")
	files := wf.Batch("files", heddle.BatchOptions{Tolerance: heddle.Count(1)})
	files.Add(load.Job(succeeds, heddle.JobOptions{Name: "good"}))
	files.Add(load.Job(fails, heddle.JobOptions{Name: "bad"}))
	files.Add(load.Job(waits))
	run := p.submit(wf)
	p.shows(run, "files", heddle.JobProgress{Done: 10 + fails + waits, Total: 30})
	close(hold)
	p.ends(run, heddle.Succeeded)
	p.shows(run, "", heddle.JobProgress{Done: 30, Total: 30})
	p.shows(run, "files", heddle.JobProgress{Done: 30, Total: 30})
	p.shows(run, "files/good", heddle.JobProgress{Done: 10, Total: 10})
	p.shows(run, "files/bad", heddle.JobProgress{Done: fails, Total: 10})
}

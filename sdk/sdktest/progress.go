package sdktest

import (
	"log/slog"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	heddle "github.com/heddle-io/heddle/sdk"
)

// RecordProgress notes how far the handler is.
func (b backend) RecordProgress(done, total int64, note string) {
	defer b.r.e.lock()()
	j := b.r.jobs[b.id]
	j.told, j.toldIn = heddle.JobProgress{Done: done, Total: total, Note: note}, j.attempt+1
}

// RecordLogLine notes a line that the handler has logged.
func (b backend) RecordLogLine(_ time.Time, level slog.Level, text []byte) {
	defer b.r.e.lock()()
	j := b.r.jobs[b.id]
	j.lines = append(j.lines, heddle.LogLine{Node: int(b.id), Attempt: j.attempt + 1, Time: b.r.e.now, Level: level, Text: string(text)})
}

// Progress returns the latest progress that the job's handler reported with [heddle.Progress]. Progress is reset when
// an attempt fails and the job is retried.
func (r *Run) Progress(path string) heddle.JobProgress {
	r.e.t.Helper()
	defer r.e.lock()()
	id := r.findJob(path)
	j := r.jobs[id]
	if j.toldIn < j.attempt || j.toldIn == j.attempt && r.sim.Node(id).State != dag.Ended {
		return heddle.JobProgress{}
	}
	return j.told
}

// Logs returns the lines that the job's handler logged with [heddle.Logger], across all attempts. Debug lines are
// omitted, because the test's logger does not print them.
func (r *Run) Logs(path string) []heddle.LogLine {
	r.e.t.Helper()
	defer r.e.lock()()
	return slices.Clone(r.jobs[r.findJob(path)].lines)
}

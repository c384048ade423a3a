package sdktest

import (
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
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

// Progress returns the latest progress that the job's handler reported with [heddle.Progress], or the sum over the jobs
// of a batch or workflow, like [heddle.Run.Progress]. Progress is reset when an attempt fails and the job is retried.
// Work that has succeeded counts as complete.
func (r *Run) Progress(path string) heddle.JobProgress {
	r.e.t.Helper()
	defer r.e.lock()()
	return r.progressOf(r.findJob(path))
}

func (e *Engine) serveProgress(req *heddlev1.ProgressServiceGetRequest) (*heddlev1.ProgressServiceGetResponse, error) {
	r, id, err := e.findNode(req)
	if err != nil {
		return nil, err
	}
	p := r.progressOf(id)
	return &heddlev1.ProgressServiceGetResponse{Progress: &heddlev1.JobProgress{Done: p.Done, Total: p.Total, Note: p.Note}}, nil
}

// progressOf sums the progress of a node and everything inside it, by the rules of the engine's query SumProgress.
func (r *Run) progressOf(id dag.ID) heddle.JobProgress {
	var (
		sum      heddle.JobProgress
		reports  int
		estimate = totalEstimate{}
	)
	for _, n := range r.sim.Nodes() {
		if n.IsBatch || !r.isWithin(n.ID, id) {
			continue
		}
		p := r.reportOf(n)
		estimate.add(r.jobs[n.ID].spec.GetKind(), p.Total, n.State == dag.Ended)
		if p != (heddle.JobProgress{}) {
			sum = heddle.JobProgress{Done: sum.Done + p.Done, Total: sum.Total + p.Total, Note: p.Note}
			reports++
		}
	}
	if reports > 1 {
		sum.Note = ""
	}
	if jobs, total := estimate.remainder(); jobs > 0 && sum.Total > 0 {
		sum.Total = max(sum.Total+total, sum.Done+jobs)
	}
	return completeIfSucceeded(sum, r.sim.Node(id))
}

// isWithin reports whether a node is outer, or is nested in it.
func (r *Run) isWithin(id, outer dag.ID) bool {
	for id != outer && id != dag.Root {
		id = r.sim.Node(id).Batch
	}
	return id == outer
}

// reportOf returns a job's own progress. The report of a failed attempt counts only if no other attempt follows.
func (r *Run) reportOf(n dag.Node) heddle.JobProgress {
	j := r.jobs[n.ID]
	if j.toldIn < j.attempt || j.toldIn == j.attempt && n.State != dag.Ended {
		return heddle.JobProgress{}
	}
	return completeIfSucceeded(j.told, n)
}

func completeIfSucceeded(p heddle.JobProgress, n dag.Node) heddle.JobProgress {
	if n.State == dag.Ended && n.Outcome == dag.Succeeded {
		p.Done = max(p.Done, p.Total)
	}
	return p
}

// totalEstimate expects each unfinished job that has reported no total to have the average total of its kind.
type totalEstimate map[string]kindTotals

type kindTotals struct {
	reported, sum int64 // the jobs that have reported a total, and the sum of those totals
	unknown       int64 // the unfinished jobs that have not
}

func (e totalEstimate) add(kind string, total int64, hasEnded bool) {
	k := e[kind]
	if total > 0 {
		k.reported++
		k.sum += total
	} else if !hasEnded {
		k.unknown++
	}
	e[kind] = k
}

// remainder returns the number of unfinished jobs without a total, and their expected total.
func (e totalEstimate) remainder() (jobs, total int64) {
	var expected float64
	for _, k := range e {
		jobs += k.unknown
		expected += float64(k.unknown) * float64(k.sum) / float64(max(k.reported, 1))
	}
	return jobs, int64(math.Round(expected))
}

// Logs returns the lines that the job's handler logged with [heddle.Logger], across all attempts. Debug lines are
// omitted, because the test's logger does not print them.
func (r *Run) Logs(path string) []heddle.LogLine {
	r.e.t.Helper()
	defer r.e.lock()()
	return slices.Clone(r.jobs[r.findJob(path)].lines)
}

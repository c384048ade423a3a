package report

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// SeriesLine is what has become of one entry of a series for one row. Its Job is the entry's job or, if there is
// none, the one that reads the file for it.
type SeriesLine struct {
	Line
	Entry string
}

// IsOfSeries reports whether a run that was loaded is that of a series' row.
func (r *Run) IsOfSeries() bool { return series.IsKey(r.Workflow.GetUnique()) }

// IsRowOfSeries reports whether the job of a line is the one that a series has added for its row when an entry was due.
// An alarm lies in no batch, and a job that a handler has added has no name.
func (l Line) IsRowOfSeries() bool {
	isOfSeries := l.Job.GetOptions().GetHeaders()[series.Header] != "" && l.Row.ID != ""
	return isOfSeries && l.Job.GetBatch() != 0 && l.Job.GetName() != "" && l.Job.GetKind() != placeholder.RunKind
}

// RunsOfSeries returns the ids of the runs of a series' rows that the engine still has, oldest first. The Run only
// lends its clients.
func (r *Run) RunsOfSeries(ctx context.Context, name string) (ids []string, err error) {
	req := &heddlev1.ListRequest{Tag: series.Tag(name), PageSize: 500}
	for more := true; more; more = req.GetPageToken() != "" {
		page, err := call(ctx, r, r.Workflows.List, req)
		if err != nil {
			return nil, err
		}
		for _, run := range page.GetWorkflows() {
			ids = append(ids, run.GetId())
		}
		req.PageToken = page.GetNextPageToken()
	}
	slices.Reverse(ids)
	return ids, nil
}

// SeriesLines returns a line for each entry in the run of a row, apart from waits and alarms. It needs no Load.
func (r *Run) SeriesLines(ctx context.Context) (lines []SeriesLine, err error) {
	var batches []*heddlev1.Batch
	members := map[int32][]*heddlev1.Job{} // by their batch
	s := scan{Run: r, doubts: true}
	req := &heddlev1.NodesRequest{WorkflowId: r.ID, PageSize: 500, WithAttempts: true, WithoutArgs: true}
	for more := true; more; more = req.GetPageToken() != "" {
		page, err := call(ctx, r, r.Workflows.Nodes, req)
		if err != nil {
			return nil, err
		}
		s.nodesWithAttempts = append(s.nodesWithAttempts, page.GetNodesWithAttempts()...)
		batches = append(batches, page.GetBatches()...)
		for _, job := range page.GetJobs() {
			members[job.GetBatch()] = append(members[job.GetBatch()], job)
		}
		req.PageToken = page.GetNextPageToken()
	}
	for _, batch := range batches {
		jobs := members[batch.GetNode()]
		if batch.GetParent() != 0 || len(jobs) == 0 || jobs[0].GetKind() != placeholder.RunKind {
			continue
		}
		line, err := s.lineOfEntry(ctx, jobs[0], jobs[1:])
		if err != nil {
			return nil, err
		}
		lines = append(lines, SeriesLine{line, batch.GetName()})
	}
	return lines, nil
}

// lineOfEntry returns the line for the job that a reader has added. There are several if a retry with downstream has
// read the file again.
func (s *scan) lineOfEntry(ctx context.Context, reader *heddlev1.Job, added []*heddlev1.Job) (Line, error) {
	if err := rows.CheckDecrypted(reader); err != nil {
		return Line{}, err
	}
	row, hasRow := rows.RowOf(reader.GetOptions().GetHeaders())
	if !hasRow {
		return Line{}, errRowsHidden
	}
	line := Line{Job: reader, Row: row, Status: statusOf(reader), Error: reader.GetError()}
	if line.Status == Succeeded {
		line.Status, line.Error = LeftOut, rows.ExceptedWhenDue
	}
	mayBeDone := false
	for _, job := range added {
		if err := rows.CheckDecrypted(job); err != nil {
			return line, err
		}
		row, hasRow := rows.RowOf(job.GetOptions().GetHeaders())
		if !hasRow || job.GetName() == "" { // a handler of the user's own has added it
			continue
		}
		line = Line{Job: job, Row: row, Status: statusOf(job), Error: job.GetError()}
		if err := s.lookBack(ctx, &line); err != nil {
			return line, err
		}
		if isLeftOut(job) {
			line.Error = whyLeftOut(job, line.Error)
		}
		if line.Status == Succeeded || line.Doubt != "" {
			if mayBeDone {
				line.Doubt = doubtOfRepetition(job)
			}
			mayBeDone = true
		}
	}
	return line, nil
}

// SeriesSums adds up the lines of a series by their entry.
type SeriesSums []*Sum

// Add counts a line.
func (all *SeriesSums) Add(line SeriesLine) {
	at := slices.IndexFunc(*all, func(s *Sum) bool { return s.Name == line.Entry })
	if at < 0 {
		at = len(*all)
		*all = append(*all, newSum(line.Entry))
	}
	(*all)[at].Read++
	(*all)[at].count(line.Line)
}

// Package report reads what has become of each row of a run, or of each job of a workflow that has no rows. It also finds
// a person's emails, excludes that person, and checks corrected addresses. The engine and the CLI both call it, because
// only the CLI can decrypt rows. It holds one page of jobs at a time, and starts no goroutine.
package report

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/batchlist"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// The statuses of a row.
const (
	LeftOut   = "left out"
	Succeeded = "succeeded"
	Dismissed = "dismissed" // it failed, and somebody has let it count as succeeded
	Failed    = "failed"
	Cancelled = "cancelled"
	Skipped   = "skipped"
	Open      = "open"
)

// Statuses are all of them, in the order of a sum.
var Statuses = []string{LeftOut, Succeeded, Dismissed, Failed, Cancelled, Skipped, Open}

// What is in doubt about a row.
const (
	// MayHaveBeenDelivered: a mail has not succeeded, but the server may have taken it.
	MayHaveBeenDelivered = "may have been delivered"
	// MayHaveGoneTwice: the server may have taken a mail in more than one attempt.
	MayHaveGoneTwice = "may have gone twice"
	// The same for jobs of other kinds.
	MayHaveRun      = "may have run"
	MayHaveRunTwice = "may have run twice"
)

// Doubts are all of them.
var Doubts = []string{MayHaveBeenDelivered, MayHaveGoneTwice, MayHaveRun, MayHaveRunTwice}

// Line is what has become of a row or a job.
type Line struct {
	// List is nil for a job that is not a row.
	List *List
	// Row is as it was read, because its ID links it to the same row in other lists. See CurrentCells.
	Row rows.Row
	// Job is nil for a row that was left out when its list was read.
	Job           *heddlev1.Job
	Status, Error string
	Doubt         string

	// mayHaveNewArgs is set if a retry or rerun may have replaced the job's arguments, and with them the row's cells.
	mayHaveNewArgs bool
	correctedCells []string // nil unless noteCorrection was called
}

// MaySend reports whether the line's job may still run, perhaps after a retry.
func (l Line) MaySend() bool {
	return l.Job != nil && l.Status != Succeeded && !l.Job.GetLeftOut()
}

// List is the rows of an entry, or a batch of those that were added to it.
type List struct {
	rows.Record
	// Batch is the outermost one.
	Batch *heddlev1.Batch

	mailing *rows.Mailing // nil until mailingOf is called
}

// Name returns the path of the list's entry in the run, such as mails or remind/mails. Added rows have the name of
// the rows that they were added to.
func (l *List) Name() string {
	folder, name := path.Split(l.Batch.GetPath())
	if strings.Contains(name, "~") { // A retry with downstream has read the file again, and has renamed this batch.
		return l.Batch.GetPath()
	}
	return folder + l.List.Entry
}

// Reader is a job that runs another file, with the batch that gets the file's entries.
type Reader struct {
	Job   *heddlev1.Job
	Batch *heddlev1.Batch
}

// HasRead reports whether the job has read its file.
func (r Reader) HasRead() bool { return r.Job.GetState() == heddlev1.State_STATE_SUCCEEDED }

// Run is a workflow in an engine.
type Run struct {
	Workflows heddlev1connect.WorkflowServiceClient
	Jobs      heddlev1connect.JobServiceClient
	Batches   heddlev1connect.BatchServiceClient
	ID        string
	// Again reports whether a call that has ended with this error, or with nil, is to be repeated.
	Again func(error) bool

	// Load sets these.
	Workflow *heddlev1.Workflow
	Lists    []*List
	Readers  []Reader
	// Revisions are by the number of the job with the original template.
	Revisions map[int32]Revision
	batches   map[int32]*heddlev1.Batch // by their number
}

func call[Q, A any](ctx context.Context, r *Run, method func(context.Context, *connect.Request[Q]) (*connect.Response[A], error), request *Q) (*A, error) {
	for {
		res, err := method(ctx, connect.NewRequest(request))
		if r.Again(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		return res.Msg, nil
	}
}

// Load reads the workflow with all its batches, and finds its lists, also those of the files that its jobs have run.
func (r *Run) Load(ctx context.Context) error {
	if err := r.loadBatches(ctx); err != nil {
		return err
	}
	r.Lists, r.Readers, r.Revisions = nil, nil, map[int32]Revision{}
	holdsEntries := map[int32]bool{0: true}
	for _, b := range r.Workflow.GetBatches() {
		if !holdsEntries[b.GetParent()] {
			continue
		}
		first, err := r.Job(ctx, b.GetNode()+1)
		if err != nil && connect.CodeOf(err) != connect.CodeNotFound {
			return err
		}
		if first.GetBatch() != b.GetNode() || r.noteRevision(b, first) {
			continue
		}
		if first.GetKind() == placeholder.RunKind {
			holdsEntries[b.GetNode()] = true
			r.Readers = append(r.Readers, Reader{Job: first, Batch: b})
		}
		record, err := recordOf(first)
		if err != nil {
			return err
		}
		if record.List != nil {
			r.Lists = append(r.Lists, &List{Record: record, Batch: b})
		}
	}
	r.applyRevisions()
	return nil
}

// loadBatches reads the workflow with all its batches.
func (r *Run) loadBatches(ctx context.Context) error {
	res, err := call(ctx, r, r.Workflows.Get, &heddlev1.GetRequest{WorkflowId: r.ID})
	if err != nil {
		return err
	}
	r.Workflow, r.batches = res.GetWorkflow(), map[int32]*heddlev1.Batch{}
	err = batchlist.Complete(func(req *heddlev1.BatchServiceListRequest) (*heddlev1.BatchServiceListResponse, error) {
		return call(ctx, r, r.Batches.List, req)
	}, r.Workflow)
	for _, b := range r.Workflow.GetBatches() {
		r.batches[b.GetNode()] = b
	}
	return err
}

// Job reads one job, with its arguments and attempts.
func (r *Run) Job(ctx context.Context, node int32) (*heddlev1.Job, error) {
	res, err := call(ctx, r, r.Jobs.Get, &heddlev1.JobServiceGetRequest{Id: fmt.Sprintf("%s/%d", r.ID, node)})
	if err != nil {
		return nil, err
	}
	return res.GetJob(), rows.CheckDecrypted(res.GetJob())
}

var errRowsHidden = errors.New("this token may not read the rows; use a token with the role operator")

// recordOf returns an empty record if the job is something else.
func recordOf(job *heddlev1.Job) (record rows.Record, err error) {
	switch {
	case job.GetKind() != placeholder.Kind:
		return record, nil
	case len(job.GetArgs()) == 0:
		return record, errRowsHidden
	}
	_ = json.Unmarshal(job.GetArgs(), &record) // else it is a kind of the user's own with that name
	return record, nil
}

// Each calls a function with each row, in the order of its list, and with each job that is not a row. With
// doubts, it also reads the earlier attempts of jobs that have had several.
func (r *Run) Each(ctx context.Context, doubts bool, do func(Line) error) error {
	return r.scanFor(ctx, nil, doubts, do)
}

// scanFor is Each, but lets the engine omit rows that are certainly not for one of the people. With no people, nothing is omitted.
func (r *Run) scanFor(ctx context.Context, people []string, doubts bool, do func(Line) error) error {
	s := scan{Run: r, doubts: doubts, do: do, lists: map[int32]*List{}, records: map[*List][]int32{}, replaced: map[string]bool{}}
	for _, l := range r.Lists {
		s.lists[l.Batch.GetNode()] = l
	}
	for _, b := range r.Workflow.GetBatches() {
		if l := s.lists[b.GetParent()]; l != nil {
			s.lists[b.GetNode()] = l
		}
	}
	req := &heddlev1.NodesRequest{WorkflowId: r.ID, PageSize: 500, WithAttempts: true, WithoutArgs: true}
	req.RowKeys, req.RowBatches = s.rowFilter(people)
	s.omitsRows = len(req.GetRowBatches()) > 0
	for more := true; more; more = req.GetPageToken() != "" {
		page, err := call(ctx, r, r.Workflows.Nodes, req)
		if err != nil {
			return err
		}
		s.nodesWithAttempts = page.GetNodesWithAttempts()
		for _, job := range page.GetJobs() {
			if s.lists[job.GetBatch()] == nil && r.wasAddedSinceLoad(job) {
				continue
			}
			if err := s.take(ctx, job); err != nil {
				return err
			}
		}
		req.PageToken = page.GetNextPageToken()
	}
	for _, l := range r.Lists { // Some may have no row with a job.
		if err := s.enter(ctx, l); err != nil {
			return err
		}
	}
	return s.enter(ctx, nil)
}

// wasAddedSinceLoad reports whether a run of a file has got a job after Load. If its list is new too, each of
// its rows would pass for a single job.
func (r *Run) wasAddedSinceLoad(job *heddlev1.Job) bool {
	isOfFile := len(r.Lists)+len(r.Readers) > 0
	return isOfFile && job.GetNode() > r.Workflow.GetNodes()
}

// IsAddingRows reports whether the job of a line may still add rows that it has read before now. That is a job that is
// reading its file, or the one that adds the rows of a large file.
func (r *Run) IsAddingRows(line Line) bool {
	if line.Job.GetKind() != placeholder.RunKind || line.Status == Succeeded {
		return false
	}
	return !r.IsReader(line.Job) || line.Job.GetState() == heddlev1.State_STATE_RUNNING
}

// addsRowsOfLargeFile is IsAddingRows without the jobs that read a file.
func (r *Run) addsRowsOfLargeFile(line Line) bool {
	return r.IsAddingRows(line) && !r.IsReader(line.Job)
}

// IsReader reports whether a job is that of one of the Readers.
func (r *Run) IsReader(job *heddlev1.Job) bool {
	return slices.ContainsFunc(r.Readers, func(reader Reader) bool { return reader.Job.GetNode() == job.GetNode() })
}

// scan is one call of Each.
type scan struct {
	*Run
	doubts bool
	do     func(Line) error
	lists  map[int32]*List // by the batches in them
	// omitsRows is set if the engine may omit the rows of other people.
	omitsRows bool

	list    *List             // that the scan is in
	records map[*List][]int32 // the numbers of the jobs with rows that were left out, until they are read
	leftOut []rows.Row        // the rest of the last record
	// replaced has the rows that may have been done before their file was read again.
	replaced map[string]bool
	// nodesWithAttempts lists the jobs that came with their attempts, in ascending order.
	nodesWithAttempts []int32
}

// rowFilter returns the keys of some people, and the batches in which the engine can tell which rows may be theirs. A handler of
// the user's own may add any job to its batch, so that holds only for the built-in kinds.
func (s *scan) rowFilter(people []string) (keys []string, batches []int32) {
	keys = rows.SearchKeys(people)
	keySet := rows.KeySet(keys)
	for batch, l := range s.lists {
		if kind := l.List.Kind; kind == "http" || kind == "exec" || (kind == "smtp" && s.mailingOf(l).ReachesOnlyByCells(keySet)) {
			batches = append(batches, batch)
		}
	}
	if len(keys) == 0 || len(batches) == 0 || max(len(keys), len(batches)) > leftout.MostKeys {
		return nil, nil
	}
	return keys, batches
}

func (s *scan) take(ctx context.Context, job *heddlev1.Job) error {
	list := s.lists[job.GetBatch()]
	if list != nil && job.GetBatch() == list.Batch.GetNode() && strings.HasPrefix(job.GetName(), rows.LeftOutRecord) {
		s.records[list] = append(s.records[list], job.GetNode())
		if s.omitsRows { // No row may follow, but the lists keep their order.
			if err := s.enter(ctx, list); err != nil {
				return err
			}
		}
	}
	line := Line{Job: job, Status: statusOf(job), Error: job.GetError()}
	row, ok := rows.RowOf(job.GetOptions().GetHeaders())
	line.Row, line.mayHaveNewArgs = row, job.GetUndone() && !s.hasHistory(job)
	if ok && list != nil && job.GetName() != "" { // a job that a row has added has its headers, but no name
		line.List = list
		if err := s.enter(ctx, list); err != nil {
			return err
		}
		if err := s.leftOutBefore(ctx, row.Number); err != nil {
			return err
		}
	}
	if err := s.lookBack(ctx, &line); err != nil {
		return err
	}
	if s.doubts && line.List != nil {
		s.noteRepetition(&line)
	}
	if isLeftOut(job) {
		line.Error = whyLeftOut(job, line.Error)
	}
	return s.do(line)
}

// enter finishes the list that the scan is in, if it goes on in another.
func (s *scan) enter(ctx context.Context, list *List) error {
	if list == s.list {
		return nil
	}
	if err := s.leftOutBefore(ctx, math.MaxInt); err != nil {
		return err
	}
	s.list = list
	return nil
}

func (s *scan) leftOutBefore(ctx context.Context, number int) error {
	for s.list != nil {
		if len(s.leftOut) == 0 {
			unread := s.records[s.list]
			if len(unread) == 0 {
				break
			}
			s.records[s.list] = unread[1:]
			job, err := s.Job(ctx, unread[0])
			if err != nil && connect.CodeOf(err) != connect.CodeNotFound {
				return err
			}
			record, err := recordOf(job)
			if err != nil {
				return err
			}
			s.leftOut = record.LeftOut
			continue
		}
		row := s.leftOut[0]
		if row.Number > number {
			break
		}
		s.leftOut = s.leftOut[1:]
		if err := s.do(Line{List: s.list, Row: row, Status: LeftOut, Error: row.Why}); err != nil {
			return err
		}
	}
	return nil
}

func statusOf(job *heddlev1.Job) string {
	if isLeftOut(job) || recheckReason(job) != "" {
		return LeftOut
	}
	switch job.GetState() {
	case heddlev1.State_STATE_SUCCEEDED:
		if job.GetDismissed() && !isWait(job) {
			return Dismissed
		}
		return Succeeded
	case heddlev1.State_STATE_FAILED:
		return Failed
	case heddlev1.State_STATE_CANCELLED:
		return Cancelled
	case heddlev1.State_STATE_SKIPPED:
		return Skipped
	}
	return Open
}

func isWait(job *heddlev1.Job) bool { return strings.HasPrefix(job.GetKind(), "heddle.") }

// lookBack finds out from a job's attempts how often its work may have been done.
func (s *scan) lookBack(ctx context.Context, line *Line) error {
	job := line.Job
	if isWait(job) || job.GetKind() == placeholder.Kind {
		return nil
	}
	done := 0
	if line.Status == Succeeded || errtext.MayHaveRun(job) {
		done = 1
	}
	endedByItsAttempt := line.Status == Succeeded || line.Status == Failed
	if s.doubts && (job.GetUndone() || job.GetAttempt() > 1 || job.GetAttempt() == 1 && !endedByItsAttempt) {
		whole, err := s.withHistory(ctx, job)
		if err != nil {
			return err
		}
		attempts := slices.SortedStableFunc(slices.Values(whole.GetAttempts()), func(a, b *heddlev1.Attempt) int { return int(a.GetAttempt() - b.GetAttempt()) })
		for _, a := range attempts {
			if a.GetHow() == "lost" || a.GetHow() == "succeeded" || errtext.MayHaveRun(a) {
				done++
			}
			if line.Status != Succeeded && job.GetError() == "" && a.GetError() != "" {
				line.Error = a.GetError()
			}
		}
		isOfSeries := line.Row.Columns != nil
		if len(whole.GetFormerArgs()) > 0 && (line.List != nil || isOfSeries) {
			line.noteCorrection(whole)
		}
	}
	once, twice := MayHaveRun, MayHaveRunTwice
	if job.GetKind() == "smtp" {
		once, twice = MayHaveBeenDelivered, MayHaveGoneTwice
	}
	if done > 1 {
		line.Doubt = twice
	} else if done == 1 && line.Status != Succeeded {
		line.Doubt = once
	}
	return nil
}

// hasHistory reports whether a job came with its earlier attempts. Such a job has never had other arguments.
func (s *scan) hasHistory(job *heddlev1.Job) bool {
	_, isListed := slices.BinarySearch(s.nodesWithAttempts, job.GetNode())
	return isListed
}

// withHistory returns a job with its earlier attempts and arguments. It reads them unless they came with the job's page.
func (s *scan) withHistory(ctx context.Context, job *heddlev1.Job) (*heddlev1.Job, error) {
	if s.hasHistory(job) {
		return job, nil
	}
	return s.Job(ctx, job.GetNode())
}

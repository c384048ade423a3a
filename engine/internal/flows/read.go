// Package flows reads what flows have stored: for their rounds, for previews, and for those who post messages to them.
// What they write goes through the store. The package starts no goroutine.
package flows

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// pageBytes is about how much one answer to Read holds, of calls and of mail.
	pageBytes = 2 << 20
	// groupBytes is how much one answer to ReadGroup holds at most.
	groupBytes = 8 << 20
	// mailOfSignal is how many messages of one signal a round gets.
	mailOfSignal = 100
)

// Reader reads from one database.
type Reader struct {
	pool *pgxpool.Pool
	db   *db.Queries
}

// New returns the reader of a pool.
func New(pool *pgxpool.Pool) *Reader { return &Reader{pool: pool, db: db.New(pool)} }

// Read returns the state of an open flow, with the selected calls. It reads the count of writes and
// the time first, and the mail last: a round that has missed a write then fails its own next one, and no
// timer wins against an event that came before it.
func (r *Reader) Read(ctx context.Context, job uid.Job, selection model.CallSelection) (*heddlev1.FlowState, error) {
	b := newReadBatch()
	read := queueRead(b, job, selection)
	if err := r.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("read the calls of flow %s: %w", job, err)
	}
	state, err := read()
	if err != nil {
		return nil, err
	}
	if err := r.readMaps(ctx, job.Workflow, state); err != nil {
		return nil, fmt.Errorf("read the calls of flow %s: %w", job, err)
	}
	if state.More {
		state.Mail = nil
	}
	return state, nil
}

// ReadGroup is Read for several flows in one round trip. It returns nil for a flow that has to be read alone: one that
// exceeds its share of groupBytes or needs the jobs of a map, and one for which Read would return an error.
func (r *Reader) ReadGroup(ctx context.Context, reads []model.FlowRead) ([]*heddlev1.FlowState, error) {
	if len(reads) == 0 {
		return nil, nil
	}
	b := newReadBatch()
	pages := queueWholePages(b, reads, min(groupBytes/len(reads), pageBytes))
	if err := r.pool.SendBatch(ctx, b).Close(); err != nil {
		return nil, fmt.Errorf("read the calls of %d flows: %w", len(reads), err)
	}
	states := make([]*heddlev1.FlowState, len(reads))
	for i := range pages {
		states[i] = pages[i].wholeState()
	}
	return states, nil
}

// QueueStates is ReadGroup inside a transaction of the caller, with at most maxBytes for each flow. When the batch is sent, it
// calls found for each flow, with nil if that has to be read alone.
func QueueStates(b *pgx.Batch, reads []model.FlowRead, maxBytes int, found func(uid.Job, *heddlev1.FlowState)) {
	pages := queueWholePages(b, reads, min(groupBytes/len(reads), maxBytes))
	last := b.QueuedQueries[b.Len()-1]
	readLast := last.Fn
	last.Fn = func(results pgx.BatchResults) error {
		if err := readLast(results); err != nil {
			return err
		}
		for i := range pages {
			found(pages[i].job, pages[i].wholeState())
		}
		return nil
	}
}

// queueWholePages is queuePages for flows that have to fit into their pages.
func queueWholePages(b *pgx.Batch, reads []model.FlowRead, maxBytes int) []page {
	pages := queuePages(b, reads, maxBytes)
	for i := range pages {
		pages[i].mustFit = true
	}
	return pages
}

// wholeState returns the state of a page, or nil if that has failed or lacks the jobs of a map.
func (p *page) wholeState() *heddlev1.FlowState {
	state, err := p.result()
	if err != nil || slices.ContainsFunc(state.GetCalls(), flow.NeedsMembers) {
		return nil
	}
	return state
}

func newReadBatch() *pgx.Batch {
	b := &pgx.Batch{}
	b.Queue(db.UseGenericPlansSQL)
	return b
}

// queueRead queues the statements of Read. Once they are sent, the function returns the state, without the jobs of its maps.
func queueRead(b *pgx.Batch, job uid.Job, selection model.CallSelection) func() (*heddlev1.FlowState, error) {
	pages := queuePages(b, []model.FlowRead{{Job: job, Calls: selection}}, pageBytes)
	return pages[0].result
}

func stateOf(head *db.FlowHeadRow) *heddlev1.FlowState {
	flags := orZero(head.Flags)
	return &heddlev1.FlowState{
		Writes: orZero(head.Writes), NowUs: head.Now.Time.UnixMicro(), Life: orZero(head.Life), Era: orZero(head.Era),
		Stopping: flags&(tables.FlagStopping|tables.FlagCancelled) != 0, Overdue: flags&tables.FlagOverdue != 0, CutOff: flags&tables.FlagCutOff != 0,
		PublishedSum: head.PublishedSum, Unreached: head.Unreached, Again: head.Args, Continued: head.Continued,
		Undos: &heddlev1.Undos{Count: orZero(head.Undos), Positions: head.UndoPositions}, Waived: head.Waived != nil && *head.Waived,
		CountedEras: orZero(head.CountedEras),
	}
}

func orZero(n *int32) int32 {
	if n == nil {
		return 0
	}
	return *n
}

// callOf reads a row of ReadCalls. life is that of the flow.
func callOf(row db.ReadCallsView, life int32) (*heddlev1.Call, error) {
	c, err := tables.DecodeCall(row.BodyNoCopy(), row.NotesNoCopy())
	if err != nil {
		return c, err
	}
	c.Node = row.Child()
	if c.Node == 0 || c.Unfilled {
		return c, nil
	}
	flags := row.Flags()
	isBatch := !row.TotalIsNull()
	c.Outcome, c.EndedUs, c.Args, c.Result, c.Error = heddlev1.Outcome(row.Outcome()), row.EndedAt(), row.Args(), row.Result(), row.Error()
	c.MayHaveRun = row.MayHaveRun()
	c.ErrorCodes = codesOfCall(errcode.Set(row.ErrorCodes()))
	c.CancelRequested = flags&(tables.FlagCancelled|tables.FlagStopping) != 0
	c.Filling = flow.MustFill(c, isBatch && flags&tables.FlagFilling != 0, life)
	if answer := row.AnswerNoCopy(); len(answer) > 0 {
		return c, useAnswer(c, answer)
	}
	if isBatch && c.Outcome != 0 {
		c.Counts = &heddlev1.Counts{
			Total: int64(row.Total()), Succeeded: int64(row.Succeeded()), Failed: int64(row.Failed()), Cancelled: int64(row.Cancelled()), Skipped: int64(row.Skipped()),
		}
	}
	return c, nil
}

// readMaps adds their jobs to the maps that have ended. The page ends with the map that fills it.
func (r *Reader) readMaps(ctx context.Context, id uid.Workflow, state *heddlev1.FlowState) error {
	bytes := 0
	for i, c := range state.GetCalls() {
		if !flow.NeedsMembers(c) {
			continue
		}
		size, err := readJobsOfMap(ctx, r.db, id, c)
		if err != nil {
			return err
		}
		bytes += size
		if bytes >= pageBytes {
			state.Calls, state.More = state.Calls[:i+1], true
			break
		}
	}
	return nil
}

// addMembers adds its jobs to a map, and returns their size.
func addMembers(c *heddlev1.Call, rows []db.MapMembersRow) (bytes int) {
	for _, m := range rows {
		c.Members = append(c.Members, &heddlev1.CallMember{
			Outcome: heddlev1.Outcome(m.Outcome), Args: m.Args, Result: m.Result, Error: m.Error, ErrorCodes: errcode.Set(m.ErrorCodes).Inherited().List(), MayHaveRun: m.MayHaveRun,
		})
		bytes += len(m.Args) + len(m.Result) + len(m.Error)
	}
	return bytes
}

// Path returns the path of an open flow, or nil if it or something around it has no name.
func (r *Reader) Path(ctx context.Context, job uid.Job) (*string, error) {
	return pathOf(job, func(node int32) ([]db.NodeNameRow, error) {
		return r.db.NodeName(ctx, db.NodeNameParams{ID: job.Workflow, Node: node})
	})
}

// pathOf is Path, given the way to read the name of a node.
func pathOf(job uid.Job, nameOf func(node int32) ([]db.NodeNameRow, error)) (*string, error) {
	var names []string
	for node := job.Node; node != 0; {
		rows, err := nameOf(node)
		switch {
		case err != nil:
			return nil, fmt.Errorf("path of flow %s: %w", job, err)
		case len(rows) == 0:
			return nil, fmt.Errorf("%w: flow %s has finished", model.ErrStale, job)
		case rows[0].Single:
		case rows[0].Name == "":
			return nil, nil
		default:
			names = append(names, rows[0].Name)
		}
		node = rows[0].Holder
	}
	slices.Reverse(names)
	path := strings.Join(names, "/")
	return &path, nil
}

// Published returns the state of a flow, or nil if it has none. Node 0 is a flow that was submitted alone.
func (r *Reader) Published(ctx context.Context, job uid.Job) ([]byte, error) {
	rows, err := r.db.PublishedState(ctx, db.PublishedStateParams{ID: job.Workflow, Node: max(job.Node, 1)})
	switch {
	case err != nil:
		return nil, fmt.Errorf("published state of %s: %w", job, err)
	case len(rows) == 0:
		return nil, fmt.Errorf("%w: node %d of workflow %s is not a flow", model.ErrNotFound, max(job.Node, 1), job.Workflow)
	case rows[0].Flags&tables.FlagFlow == 0 || job.Node == 0 && !rows[0].Single:
		return nil, fmt.Errorf("%w: only a flow publishes a state; specify the path of a flow in run %s", model.ErrRefused, job.Workflow)
	}
	return rows[0].Published, nil
}

// LivePublished returns the state of a flow together with its end. With node 0, it reads the live run of the chain.
func (r *Reader) LivePublished(ctx context.Context, job uid.Job) (model.PublishedState, error) {
	params := db.LivePublishedStateParams{ID: job.Workflow, Node: job.Node}
	params.First, params.Last = tables.DayBoundsOf([]uid.Workflow{job.Workflow})
	row, err := r.db.LivePublishedState(ctx, params)
	// Only the statement finds the live run. If that is outside the bounds, its end was not read.
	for err == nil && !tables.IsWithin(row.Run, params.First, params.Last) {
		params.First, params.Last = tables.DayBoundsOf([]uid.Workflow{row.Run})
		row, err = r.db.LivePublishedState(ctx, params)
	}
	switch {
	case err != nil:
		return model.PublishedState{}, fmt.Errorf("published state of %s: %w", job, err)
	case !row.IsStored:
		return model.PublishedState{}, fmt.Errorf("%w: workflow %s", model.ErrNotFound, job.Workflow)
	}
	return model.PublishedState{Run: row.Run, Value: row.Published, Outcome: dag.Outcome(row.Outcome), EndedAt: row.FinishedAt.Time}, nil
}

// MessageState says what has become of a message.
func (r *Reader) MessageState(ctx context.Context, scope, signal, id string) (*heddlev1.PostResponse, error) {
	rows, err := r.db.MessageFate(ctx, db.MessageFateParams{Scope: scope, Signal: signal, ID: id})
	switch {
	case err != nil:
		return nil, fmt.Errorf("message %q: %w", id, err)
	case len(rows) == 0:
		return nil, fmt.Errorf("%w: message %q; its run was deleted", model.ErrNotFound, id)
	}
	m := &rows[0]
	passed := m.Passed || slices.ContainsFunc(m.LaterReceives, hasReceivedMessage)
	res := &heddlev1.PostResponse{WorkflowId: m.WorkflowID.String(), State: flow.StateOfMessage(m.TakenBy != nil, m.Reply != nil, m.Rejected, m.Open, passed)}
	if m.Rejected {
		res.Error = string(m.Reply)
		res.ErrorCodes = errcode.Set(m.ErrorCodes).List()
	} else {
		res.Reply = m.Reply
	}
	return res, nil
}

// hasReceivedMessage reports whether the call with this stored body has taken a message.
func hasReceivedMessage(body []byte) bool {
	c, err := tables.DecodeCall(body, nil)
	return err == nil && c.GetMessage() != 0
}

// codesOfCall returns the codes that a flow sees in the error of a call.
func codesOfCall(stored errcode.Set) []string {
	if stored == errcode.Denied {
		return stored.List()
	}
	return stored.Inherited().List()
}

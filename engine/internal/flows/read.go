// Package flows reads what flows have stored: for their rounds, for previews, and for those who post messages to them.
// What they write goes through the store. The package starts no goroutine.
package flows

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/errcode"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// pageBytes is about how much one answer to Read holds, of calls and of mail.
	pageBytes = 2 << 20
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
	b := &pgx.Batch{}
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

// queueRead queues the statements of Read. Once they are sent, the function returns the state, without the jobs of its maps.
func queueRead(b *pgx.Batch, job uid.Job, selection model.CallSelection) func() (*heddlev1.FlowState, error) {
	var state *heddlev1.FlowState
	var calls []*heddlev1.Call
	var mail []*heddlev1.Mail
	var bytes int64
	var damaged error
	b.Queue(db.FlowHeadSQL, job.Workflow, job.Node).Query(func(rows pgx.Rows) error {
		if rows.Next() {
			head, err := pgx.RowToStructByPos[db.FlowHeadRow](rows)
			if err != nil {
				return err
			}
			state = stateOf(&head)
			if head.Forgotten != nil {
				damaged = json.Unmarshal(head.Forgotten, &state.Forgotten)
			}
			if head.Tags != nil && damaged == nil {
				state.Tags = &heddlev1.FlowTags{}
				damaged = proto.Unmarshal(head.Tags, state.Tags)
			}
		}
		return rows.Err()
	})
	db.ReadCallsQuery.Queue(b, job.Workflow, job.Node, selection.From, selection.Earlier, pageBytes).ForEach(func(row db.ReadCallsView) {
		c, err := callOf(row, state.GetLife())
		if err != nil {
			damaged = err
		}
		calls, bytes = append(calls, c), row.Bytes()
	})
	verdicts := queueVerdicts(b, job, selection)
	last, count := map[string]*heddlev1.Mail{}, map[string]int{}
	db.ReadMailQuery.Queue(b, pageBytes, mailOfSignal+1, job.Workflow, job.Node).ForEach(func(row db.ReadMailView) {
		signal := row.Signal()
		count[signal]++
		if row.BodyIsNull() || count[signal] > mailOfSignal {
			last[signal].More = true
			return
		}
		headers, err := tables.DecodeHeaders(row.Headers())
		if err != nil {
			damaged = err
		}
		last[signal] = &heddlev1.Mail{Number: row.Number(), Signal: signal, SentUs: row.SentAt(), Value: row.Body(), Headers: headers}
		mail = append(mail, last[signal])
	})
	return func() (*heddlev1.FlowState, error) {
		switch {
		case damaged != nil:
			return nil, fmt.Errorf("read the calls of flow %s: %w", job, damaged)
		case state == nil:
			return nil, fmt.Errorf("%w: flow %s has ended", model.ErrStale, job)
		}
		state.Calls, state.Mail, state.More = calls, mail, bytes >= pageBytes
		state.Rejected = verdicts.rejected
		state.Unbound = verdicts.unbound
		return state, nil
	}
}

// verdictPlaces has the lists of these names in FlowState.
type verdictPlaces struct{ rejected, unbound []int32 }

// queueVerdicts queues the read of the lists. It must follow that of the calls. Otherwise a worker
// could cache a call that has its reply, without learning that this was a rejection.
func queueVerdicts(b *pgx.Batch, job uid.Job, selection model.CallSelection) *verdictPlaces {
	if !selection.KnowsOthers {
		selection = model.CallSelection{}
	}
	verdicts := &verdictPlaces{}
	b.Queue(db.ReadVerdictsSQL, selection.Earlier, selection.From, job.Workflow, job.Node).Query(func(rows pgx.Rows) error {
		var row db.ReadVerdictsRow
		_, err := pgx.ForEachRow(rows, []any{&row.Place, &row.Unbound}, func() error {
			if row.Unbound {
				verdicts.unbound = append(verdicts.unbound, row.Place)
			} else {
				verdicts.rejected = append(verdicts.rejected, row.Place)
			}
			return nil
		})
		return err
	})
	return verdicts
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
	c.Outcome, c.EndedUs, c.Args, c.Result, c.Error = heddlev1.Outcome(row.Outcome()), row.EndedAt(), row.Args(), row.Result(), row.Error()
	c.MayHaveRun = row.MayHaveRun()
	c.ErrorCodes = errcode.Set(row.ErrorCodes()).List()
	c.CancelRequested = flags&(tables.FlagCancelled|tables.FlagStopping) != 0
	// A batch that was cancelled before it was complete is filled anew after a retry.
	c.Filling = c.Filling || flags&tables.FlagFilling != 0 && c.Life < life && !c.Used
	if !row.TotalIsNull() && c.Outcome != 0 {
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
		if !needsMembers(c) {
			continue
		}
		rows, err := r.db.MapMembers(ctx, db.MapMembersParams{ID: id, Node: c.GetNode(), Bytes: flow.Bytes})
		if err != nil {
			return err
		}
		bytes += addMembers(c, rows)
		if bytes >= pageBytes {
			state.Calls, state.More = state.Calls[:i+1], true
			break
		}
	}
	return nil
}

// needsMembers reports whether a round reads the jobs of a call with it.
func needsMembers(c *heddlev1.Call) bool {
	return c.GetType() == heddlev1.CallType_CALL_TYPE_MAP && c.GetCounts() != nil && !c.GetFilling()
}

// addMembers adds its jobs to a map, and returns their size.
func addMembers(c *heddlev1.Call, rows []db.MapMembersRow) (bytes int) {
	for _, m := range rows {
		c.Members = append(c.Members, &heddlev1.CallMember{
			Outcome: heddlev1.Outcome(m.Outcome), Args: m.Args, Result: m.Result, Error: m.Error, ErrorCodes: errcode.Set(m.ErrorCodes).List(), MayHaveRun: m.MayHaveRun,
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
			return nil, fmt.Errorf("%w: flow %s has ended", model.ErrStale, job)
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
		return nil, fmt.Errorf("%w: no flow is node %d of workflow %s", model.ErrNotFound, max(job.Node, 1), job.Workflow)
	case rows[0].Flags&tables.FlagFlow == 0 || job.Node == 0 && !rows[0].Single:
		return nil, fmt.Errorf("%w: only a flow publishes a state; name the path of one in run %s", model.ErrRefused, job.Workflow)
	}
	return rows[0].Published, nil
}

// LivePublished returns the state of a flow together with its end. With node 0, it reads the live run of the chain.
func (r *Reader) LivePublished(ctx context.Context, job uid.Job) (model.PublishedState, error) {
	rows, err := r.db.LivePublishedState(ctx, db.LivePublishedStateParams{ID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return model.PublishedState{}, fmt.Errorf("published state of %s: %w", job, err)
	case len(rows) == 0:
		return model.PublishedState{}, fmt.Errorf("%w: workflow %s", model.ErrNotFound, job.Workflow)
	}
	row := &rows[0]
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
	res := &heddlev1.PostResponse{WorkflowId: m.WorkflowID.String(), State: StateOf(m.TakenBy != nil, m.Reply != nil, m.Rejected, m.Open, passed)}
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

// StateOf returns the state of a message. open: its flow has not ended. passed: that can no longer reply to it.
func StateOf(taken, replied, rejected, open, passed bool) heddlev1.MessageState {
	switch {
	case rejected:
		return heddlev1.MessageState_MESSAGE_STATE_REJECTED
	case replied:
		return heddlev1.MessageState_MESSAGE_STATE_REPLIED
	case taken && open && !passed:
		return heddlev1.MessageState_MESSAGE_STATE_RECEIVED
	case taken:
		return heddlev1.MessageState_MESSAGE_STATE_NO_REPLY
	case open:
		return heddlev1.MessageState_MESSAGE_STATE_WAITING
	}
	return heddlev1.MessageState_MESSAGE_STATE_UNREAD
}

package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxUnreadSignals bounds the signals for which a flow shows its unread messages.
const maxUnreadSignals = 100

// readUnreadSignals counts the unread messages of a flow by signal.
func (v *Views) readUnreadSignals(ctx context.Context, id uid.Job) ([]*heddlev1.UnreadSignal, error) {
	rows, err := v.readDB.UnreadSignals(ctx, db.UnreadSignalsParams{ID: id.Workflow, Node: id.Node, MaxRows: maxUnreadSignals})
	if err != nil {
		return nil, fmt.Errorf("read the unread messages of flow %s: %w", id, err)
	}
	signals := make([]*heddlev1.UnreadSignal, len(rows))
	for i, r := range rows {
		signals[i] = &heddlev1.UnreadSignal{
			Signal:   r.Signal,
			Messages: r.Messages,
			Bytes:    r.Bytes,
			Oldest:   tables.ProtoTimeOfColumn(r.Oldest),
			Filling:  r.Filling,
		}
	}
	return signals, nil
}

// showFlowMessages adds a page of a flow's messages to the response. lastReceive is the place of the
// last call that has received a message.
func (v *Views) showFlowMessages(ctx context.Context, id uid.Job, req *heddlev1.FlowServiceGetRequest, lastReceive int32, resp *heddlev1.FlowServiceGetResponse) error {
	limit, maxBytes, err := flowLimit("max_messages", req.GetMaxMessages())
	if err != nil {
		return err
	}
	rows, err := v.readDB.ViewMessages(ctx, db.ViewMessagesParams{
		ID:      id.Workflow,
		Node:    id.Node,
		Before:  cmp.Or(req.GetMessagesBefore(), math.MaxInt64),
		MaxRows: limit + 1,
		Bytes:   maxBytes,
	})
	if err != nil {
		return fmt.Errorf("messages of flow %s: %w", id, err)
	}
	resp.MoreMessages = len(rows) > int(limit)
	for _, r := range rows[:min(len(rows), int(limit))] {
		taken := r.TakenBy != nil
		m := &heddlev1.FlowMessage{
			Number:    r.Number,
			Signal:    r.Signal,
			Id:        r.ID,
			SentBy:    r.SentBy,
			SentAt:    tables.ProtoTimeOfColumn(r.SentAt),
			Value:     r.Body,
			ValueSize: r.Size,
		}
		hasReply := r.ReplySize >= 0
		flowIsOpen := resp.Job.FinishedAt == nil
		passed := taken && (*r.TakenBy < 0 || *r.TakenBy < lastReceive && !r.StaysOpen)
		m.State = flow.StateOfMessage(taken, hasReply, r.Rejected, flowIsOpen, passed)
		if r.Rejected {
			m.Error = shortError(string(r.Reply))
		} else {
			m.Reply = r.Reply
			m.ReplySize = max(r.ReplySize, 0)
		}
		resp.Messages = append(resp.Messages, m)
	}
	return v.showSenders(ctx, resp.Messages)
}

// showSenders names the flows that have told messages, as far as the caller may see them.
func (v *Views) showSenders(ctx context.Context, messages []*heddlev1.FlowMessage) error {
	toldBy := map[uid.Job][]*heddlev1.FlowMessage{}
	for _, m := range messages {
		if sender, ok := target.ParseID(flow.SenderOfTell(m.GetId())); ok {
			toldBy[sender] = append(toldBy[sender], m)
		}
	}
	senders, err := v.visibleJobs(ctx, slices.Collect(maps.Keys(toldBy)))
	if err != nil {
		return err
	}
	keys, err := v.readRunKeys(ctx, senders)
	for _, sender := range senders {
		for _, m := range toldBy[sender] {
			m.Sender = keys.nameOf(sender)
		}
	}
	return err
}

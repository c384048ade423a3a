package store

import (
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/uid"
)

// noReceivingCall tells PutReplies that none of the round's calls receives the message.
const noReceivingCall int32 = -1

// mailWrites has what the rounds of one transaction do to messages.
type mailWrites struct {
	received db.TakeMessagesParams
	replies  db.PutRepliesParams
}

// addRound adds the messages that a round receives or replies to. If it does both, the row is written only once.
func (w *mailWrites) addRound(job uid.Job, round *model.Round) {
	replyIndexes := make(map[int64]int, len(round.Replies)) // by the number of the message
	for _, reply := range round.Replies {
		if _, isSecond := replyIndexes[reply.GetMessage()]; !isSecond {
			replyIndexes[reply.GetMessage()] = len(w.replies.Ids)
			w.addReply(job, reply)
		}
	}
	for i := range round.Calls {
		call := &round.Calls[i]
		if call.Message == 0 {
			continue
		}
		if k, hasReply := replyIndexes[call.Message]; hasReply {
			w.replies.Places[k] = call.Place
			w.replies.StayOpen[k] = call.GetNotes().GetStaysOpen()
		} else {
			w.addReceive(job, call)
		}
	}
}

// addReceive takes the message of a call out of the mailbox.
func (w *mailWrites) addReceive(job uid.Job, call *model.Call) {
	p := &w.received
	p.Ids = append(p.Ids, job.Workflow)
	p.Nodes = append(p.Nodes, job.Node)
	p.Numbers = append(p.Numbers, call.Message)
	p.Places = append(p.Places, call.Place)
	p.StayOpen = append(p.StayOpen, call.GetNotes().GetStaysOpen())
}

// addReply stores the reply to a message. Its body is the error if the flow rejects the message, and otherwise the value.
func (w *mailWrites) addReply(job uid.Job, reply *heddlev1.Reply) {
	body := append([]byte(reply.GetError()), reply.GetValue()...) // never nil, which would be stored as no reply
	p := &w.replies
	p.Ords = append(p.Ords, int32(len(p.Ords)))
	p.Ids = append(p.Ids, job.Workflow)
	p.Nodes = append(p.Nodes, job.Node)
	p.Numbers = append(p.Numbers, reply.GetMessage())
	p.Replies = append(p.Replies, body)
	p.Rejected = append(p.Rejected, reply.GetError() != "")
	p.Calls = append(p.Calls, max(reply.GetCalls(), 0))
	p.ErrorCodes = append(p.ErrorCodes, string(errcode.SetOf(reply.GetErrorCodes())))
	p.Places = append(p.Places, noReceivingCall)
	p.StayOpen = append(p.StayOpen, false)
}

// queue queues the statements. The replies that they store go into the effects.
func (w *mailWrites) queue(tx *pipelinedTx, effects *effectsBuilder) {
	if p := &w.received; len(p.Ids) > 0 {
		tx.queue(db.TakeMessagesSQL, p.Ids, p.Nodes, p.Numbers, p.Places, p.StayOpen)
	}
	if p := &w.replies; len(p.Ids) > 0 {
		queueQuery(tx, db.PutRepliesQuery, p.Ords, p.Ids, p.Nodes, p.Numbers, p.Replies, p.Rejected, p.Calls, p.ErrorCodes,
			p.Places, p.StayOpen).forEach(func(row db.PutRepliesView) {
			i := row.Ord()
			effects.Replies = append(effects.Replies, model.Reply{
				Message:    model.MessageKey{Scope: row.Scope(), Signal: row.Signal(), ID: row.ID()},
				Run:        p.Ids[i],
				Body:       p.Replies[i],
				Rejected:   p.Rejected[i],
				ErrorCodes: errcode.Set(p.ErrorCodes[i]).List(),
			})
		})
	}
}

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/text/english"
)

// These limit how many calls and messages of a flow are shown.
const (
	maxCallsShown    = 50
	maxMessagesShown = 20
	maxItemsInJSON   = 1000
)

// readFlow reads what a flow has beyond its job. It returns nil for any other job.
func (p *program) readFlow(ctx context.Context, e *dial.Engine, j *heddlev1.Job) (*heddlev1.FlowServiceGetResponse, error) {
	if !strings.HasPrefix(j.GetKind(), flow.Prefix) {
		return nil, nil
	}
	req := &heddlev1.FlowServiceGetRequest{Id: j.GetId(), MaxCalls: maxCallsShown, MaxMessages: maxMessagesShown}
	if p.format == output.JSON {
		req.MaxCalls, req.MaxMessages = maxItemsInJSON, maxItemsInJSON
	}
	res, err := e.Flows.Get(ctx, connect.NewRequest(req))
	if connect.CodeOf(err) == connect.CodeNotFound {
		return nil, nil // a plain job may have such a kind
	} else if err != nil {
		return nil, err
	}
	res.Msg.Job = j
	return res.Msg, nil
}

// printCallsAndMessages prints the latest calls and messages of a flow below other results.
func (p *program) printCallsAndMessages(f *heddlev1.FlowServiceGetResponse) error {
	calls := output.Grid{Columns: []output.Column{{Title: "call", Cut: true}, {Title: "type"}, {Title: "state"}, {Title: "started"}, {Title: "took"}, {Title: "answer", Cut: true}}}
	for _, c := range f.GetCalls() {
		took := ""
		if c.GetFinishedAt() != nil && c.GetType() != heddlev1.CallType_CALL_TYPE_SINCE {
			took = when.Span(max(0, c.GetFinishedAt().AsTime().Sub(c.GetMadeAt().AsTime())))
		}
		calls.Rows = append(calls.Rows, []string{c.GetName(), callType(c), callState(c), when.Show(c.GetMadeAt().AsTime(), p.now), took, p.answerText(c)})
	}
	if err := p.printBelow(calls); err != nil {
		return err
	}
	if len(f.GetCalls()) < int(f.GetTotalCalls()) {
		fmt.Fprintf(p.stderr, "showing only the last %d of %s calls; -o json has up to 1,000\n", len(f.GetCalls()), english.Number(f.GetTotalCalls()))
	}
	mail := output.Grid{Columns: []output.Column{{Title: "message", Cut: true}, {Title: "number"}, {Title: "state"}, {Title: "sent"}, {Title: "by", Cut: true}, {Title: "value", Cut: true}, {Title: "reply", Cut: true}}}
	for _, m := range f.GetMessages() {
		state := strings.ToLower(strings.TrimPrefix(m.GetState().String(), "MESSAGE_STATE_"))
		if m.GetState() == heddlev1.MessageState_MESSAGE_STATE_NO_REPLY {
			state = "received"
		} else if m.GetState() == heddlev1.MessageState_MESSAGE_STATE_WAITING {
			state = "unread"
		}
		mail.Rows = append(mail.Rows, []string{
			m.GetSignal(), fmt.Sprint(m.GetNumber()), state, when.Show(m.GetSentAt().AsTime(), p.now), cmp.Or(m.GetSender().GetName(), m.GetSentBy()),
			jsonOrSize(m.GetValueJson(), m.GetValueSize()), cmp.Or(m.GetError(), jsonOrSize(m.GetReplyJson(), m.GetReplySize())),
		})
	}
	if f.GetMoreMessages() {
		defer fmt.Fprintf(p.stderr, "showing only the last %d messages; -o json has up to 1,000\n", len(f.GetMessages()))
	}
	return p.printBelow(mail)
}

// isLockCall reports whether a call asks for a lock, or releases one.
func isLockCall(c *heddlev1.FlowCall) bool {
	isRelease := c.GetKind() == builtin.ChangedSignal && strings.HasPrefix(c.GetRecipient(), "key "+builtin.KeeperKeyPrefix)
	return isRelease || c.GetKind() == builtin.ClaimKind
}

// lockAnswer says which lock a call has got, has given up on, or has released.
func lockAnswer(c *heddlev1.FlowCall) string {
	if key, isRelease := strings.CutPrefix(c.GetRecipient(), "key "); isRelease {
		return "released " + builtin.LockOfKeeper(key)
	}
	var answer struct {
		KeeperKey string
		Busy      bool
	}
	switch err := json.Unmarshal([]byte(c.GetResultJson()), &answer); {
	case err != nil:
		return ""
	case answer.Busy:
		return builtin.LockOfKeeper(answer.KeeperKey) + " was not acquired in time"
	}
	return "acquired " + builtin.LockOfKeeper(answer.KeeperKey)
}

func callType(c *heddlev1.FlowCall) string {
	switch t := c.GetType(); {
	case isLockCall(c):
		return "lock"
	case t == heddlev1.CallType_CALL_TYPE_CHILD && strings.HasPrefix(c.GetKind(), flow.Prefix):
		return "flow"
	case t == heddlev1.CallType_CALL_TYPE_CHILD:
		return "job"
	case t == heddlev1.CallType_CALL_TYPE_RECEIVE:
		return "message"
	}
	return strings.ToLower(strings.TrimPrefix(c.GetType().String(), "CALL_TYPE_"))
}

func callState(c *heddlev1.FlowCall) string {
	state := shownState(c.GetState())
	if c.GetType() == heddlev1.CallType_CALL_TYPE_SINCE {
		state = "passed"
	}
	for _, note := range []struct {
		applies bool
		text    string
	}{
		{c.GetStuck(), "stuck"}, {c.GetMark() != 0, flow.ShownMark(c.GetMark())}, {c.GetMayHaveRun(), "may have run"},
		{c.GetLate(), "late"}, {c.GetUnreached(), "not reached"},
	} {
		if note.applies {
			state += ", " + note.text
		}
	}
	return state
}

// answerText says how a call has ended, or how far it is.
func (p *program) answerText(c *heddlev1.FlowCall) string {
	event, name, _ := strings.Cut(c.GetWinner(), ":")
	switch {
	case c.GetError() != "":
		return c.GetError()
	case isLockCall(c):
		return lockAnswer(c)
	case c.GetRecipient() != "":
		return "to " + c.GetRecipient()
	case c.GetAddress() != "":
		return target.RunName(c.GetAddress(), c.GetAddressUnique())
	case c.GetMembers() != nil:
		return countsText(c.GetMembers())
	case c.GetResultSize() > 0:
		return jsonOrSize(c.GetResultJson(), c.GetResultSize())
	case c.GetTarget() != nil:
		return targetText(c.GetTarget())
	case c.GetFinishedAt() == nil && c.GetDueAt() != nil:
		return "until " + p.timeText(c.GetDueAt())
	case event == "signal":
		return "message " + name
	case event == "call":
		return name
	case event == "time" && c.GetType() != heddlev1.CallType_CALL_TYPE_SLEEP:
		return "its time limit"
	}
	return ""
}

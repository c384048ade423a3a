package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxMessageNumbers is how many messages one call may name by their numbers.
const maxMessageNumbers = 1000

// DropMessages takes unread messages out of a mailbox.
func (s *flowService) DropMessages(ctx context.Context, req *connect.Request[heddlev1.FlowServiceDropMessagesRequest]) (*connect.Response[heddlev1.FlowServiceDropMessagesResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	move, err := convertUnreadSelection(req.Msg.GetMessages())
	if err != nil {
		return nil, err
	}
	dropped, err := s.commander.MoveUnread(ctx, move)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.FlowServiceDropMessagesResponse{Dropped: int32(dropped)}), nil
}

// RedirectMessages gives unread messages to another flow, or another signal.
func (s *flowService) RedirectMessages(ctx context.Context, req *connect.Request[heddlev1.FlowServiceRedirectMessagesRequest]) (*connect.Response[heddlev1.FlowServiceRedirectMessagesResponse], error) {
	m := req.Msg
	ctx, err := withAuditNote(ctx, m)
	err = errors.Join(err, wire.OptionalText("to_signal", m.GetToSignal()))
	if err != nil {
		return nil, err
	}
	if m.GetToId() == "" && m.GetToSignal() == "" {
		return nil, wire.Invalid("to_id", "is required unless to_signal is set; specify the flow or the signal to redirect the messages to")
	}
	move, err := convertUnreadSelection(m.GetMessages())
	if err != nil {
		return nil, err
	}
	to := move.From
	if m.GetToId() != "" {
		to, err = wire.JobID("to_id", m.GetToId())
		if err != nil {
			return nil, err
		}
	}
	move.To = &to
	move.ToSignal = m.GetToSignal()
	redirected, err := s.commander.MoveUnread(ctx, move)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.FlowServiceRedirectMessagesResponse{Redirected: int32(redirected)}), nil
}

// convertUnreadSelection checks which unread messages a request names. The move that it returns has
// no destination, and so drops them.
func convertUnreadSelection(m *heddlev1.UnreadSelection) (model.UnreadMove, error) {
	from, err := wire.JobID("messages.id", m.GetId())
	move := model.UnreadMove{From: from, Signal: m.GetSignal(), Numbers: m.GetNumbers()}
	switch {
	case err != nil:
		return move, err
	case move.Signal == "" && len(move.Numbers) == 0:
		return move, wire.Invalid("messages.signal", "is required unless messages.numbers is set; select the messages by signal or by number")
	case move.Signal != "" && len(move.Numbers) > 0:
		return move, wire.Invalid("messages.signal", "is %q; set signal or numbers, not both", move.Signal)
	case len(move.Numbers) > maxMessageNumbers:
		return move, wire.Invalid("messages.numbers", "has %d message numbers, which is over the limit of %d; select the messages by their signal instead", len(move.Numbers), maxMessageNumbers)
	}
	return move, wire.OptionalText("messages.signal", move.Signal)
}

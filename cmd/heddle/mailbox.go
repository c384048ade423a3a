package main

import (
	"context"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) mailboxCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "mailbox", Short: "show, drop or redirect the unread messages of a flow", Example: "heddle mailbox show cart-7"}
	addSubcommands(cmd, p.mailboxShowCommand(), p.mailboxDropCommand(), p.mailboxRedirectCommand())
	return cmd
}

func (p *program) mailboxShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show ID",
		Short: "count the unread messages of a flow, by signal",
		Long: `Counts a flow's unread messages by signal. ID is the flow's ID or unique key. To see individual
messages and their numbers, use "heddle show".`,
		Example:           "heddle mailbox show cart-7",
		SuggestFor:        []string{"list"},
		Args:              namedArgs("ID"),
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			f, err := liveFlow(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			if p.format == output.JSON {
				return p.out.Message(&heddlev1.FlowServiceGetResponse{Unread: f.GetUnread(), UnreadSignals: f.GetUnreadSignals(), Signals: f.GetSignals()})
			}
			if f.GetUnread() == 0 && p.format != output.CSV {
				return p.out.Line("%s has no unread messages", args[0])
			}
			return p.out.Grid(p.mailboxGrid(f))
		},
	}
}

// mailboxGrid is the table of a flow's mailbox.
func (p *program) mailboxGrid(f *heddlev1.FlowServiceGetResponse) output.Grid {
	grid := output.Grid{Columns: []output.Column{{Title: "signal", Cut: true}, {Title: "unread"}, {Title: "bytes"}, {Title: "oldest"}, {Title: "room"}}}
	for _, s := range f.GetUnreadSignals() {
		fillNote := ""
		if s.GetFilling() {
			fillNote = "filling up"
		}
		grid.Rows = append(grid.Rows, []string{
			s.GetSignal(), english.Number(s.GetMessages()), english.Number(s.GetBytes()), when.Show(s.GetOldest().AsTime(), p.now), fillNote,
		})
	}
	return grid
}

// mailboxChange is what the commands that drop and redirect have in common.
type mailboxChange struct {
	numbers []int64
	note    string
	yes     bool
}

// completeCommand adds the arguments, flags and run function that drop and redirect share. It calls change with the selected
// messages and their description.
func (c *mailboxChange) completeCommand(p *program, cmd *cobra.Command, change func(context.Context, *dial.Engine, *heddlev1.UnreadSelection, string) error) *cobra.Command {
	cmd.Args = namedArgs("ID", "[SIGNAL]")
	cmd.ValidArgsFunction = p.completeIDs()
	cmd.Flags().Int64SliceVar(&c.numbers, "number", nil, "`numbers` of individual messages, as listed by \"heddle show\"")
	cmd.Flags().StringVar(&c.note, "note", "", "`text` of the reason, shown in the audit log and to senders that are waiting for a reply")
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if bySignal := len(args) == 2; bySignal == (len(c.numbers) > 0) {
			return usageErrorf(`name a SIGNAL or give --number, not both; "heddle mailbox show %s" lists the signals`, args[0])
		}
		e, err := p.openEngine()
		if err != nil {
			return err
		}
		f, err := liveFlow(cmd.Context(), e, args[0])
		if err != nil {
			return err
		}
		selection := &heddlev1.UnreadSelection{Id: f.GetJob().GetId(), Numbers: c.numbers}
		what := messageCountText(int32(len(c.numbers)))
		if len(args) == 2 {
			selection.Signal, what = args[1], "all unread messages of "+args[1]
			for _, s := range f.GetUnreadSignals() {
				if s.GetSignal() == selection.GetSignal() {
					what = messageCountText(s.GetMessages()) + " of " + args[1]
				}
			}
		}
		return change(cmd.Context(), e, selection, what+" in "+args[0])
	}
	return cmd
}

func (p *program) mailboxDropCommand() *cobra.Command {
	var c mailboxChange
	return c.completeCommand(p, &cobra.Command{
		Use:   "drop ID [SIGNAL]",
		Short: "discard unread messages",
		Long: `Discards unread messages from a flow's mailbox. The messages count as rejected, so the flow never
receives them. Posting a message with the same ID again has no effect.`,
		Example:    "heddle mailbox drop cart-7 viewed --note 'no longer sent'",
		SuggestFor: []string{"delete", "withdraw"},
	}, func(ctx context.Context, e *dial.Engine, selection *heddlev1.UnreadSelection, what string) error {
		if err := p.confirm(c.yes, "Drop %s?", what); err != nil {
			return err
		}
		res, err := e.Flows.DropMessages(ctx, connect.NewRequest(&heddlev1.FlowServiceDropMessagesRequest{Messages: selection, Note: c.note}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, selection.GetId(), "dropped %s", messageCountText(res.Msg.GetDropped()))
	})
}

func (p *program) mailboxRedirectCommand() *cobra.Command {
	var c mailboxChange
	var to, signal string
	cmd := c.completeCommand(p, &cobra.Command{
		Use:   "redirect ID [SIGNAL]",
		Short: "move unread messages to another flow or signal",
		Long: `Moves unread messages to another flow or signal. The messages keep their order, and are queued after
any messages already in the target mailbox. The original flow lists them as rejected.`,
		Example: `heddle mailbox redirect cart-7 chekout --as checkout
heddle mailbox redirect cart-7 withdraw --to 01a28863-1f0e/order`,
		SuggestFor: []string{"move"},
	}, func(ctx context.Context, e *dial.Engine, selection *heddlev1.UnreadSelection, what string) error {
		if to == "" && signal == "" {
			return usageErrorf("the destination is missing; pass --to with a flow, --as with a signal, or both")
		}
		req := &heddlev1.FlowServiceRedirectMessagesRequest{Messages: selection, ToSignal: signal, Note: c.note}
		if to != "" {
			target, err := liveFlow(ctx, e, to)
			if err != nil {
				return err
			}
			req.ToId = target.GetJob().GetId()
			what += " to " + to
		}
		if signal != "" {
			what += " as " + signal
		}
		if err := p.confirm(c.yes, "Redirect %s?", what); err != nil {
			return err
		}
		res, err := e.Flows.RedirectMessages(ctx, connect.NewRequest(req))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, selection.GetId(), "redirected %s", messageCountText(res.Msg.GetRedirected()))
	})
	cmd.Flags().StringVar(&to, "to", "", "`id` or unique key of the target flow; default: the same flow")
	cmd.Flags().StringVar(&signal, "as", "", "deliver the messages as this `signal`; default: their original signal")
	return cmd
}

// liveFlow returns the flow that a word names, in its live run.
func liveFlow(ctx context.Context, e *dial.Engine, word string) (*heddlev1.FlowServiceGetResponse, error) {
	n, err := findNode(ctx, e, word)
	if err != nil {
		return nil, err
	}
	req := &heddlev1.FlowServiceGetRequest{Id: n.String(), MaxCalls: 2, MaxMessages: 2}
	res, err := e.Flows.Get(ctx, connect.NewRequest(req))
	if err == nil && res.Msg.GetLastRun() != "" {
		req.Id = res.Msg.GetLastRun()
		res, err = e.Flows.Get(ctx, connect.NewRequest(req))
	}
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

func messageCountText(n int32) string {
	if n == 1 {
		return "1 message"
	}
	return english.Number(n) + " messages"
}

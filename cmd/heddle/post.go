package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// replyPollTimeout is how long one call waits for a reply.
const replyPollTimeout = 10 * time.Second

func (p *program) postCommand() *cobra.Command {
	var req heddlev1.PostRequest
	var unique bool
	var wait time.Duration
	bulk := &change{p: p}
	cmd := &cobra.Command{
		Use:   "post ID|WORDS SIGNAL [VALUE]",
		Short: "send a message to a flow",
		Long: `Posts a message to a flow's mailbox. Identify the flow by its ID or unique key. VALUE is JSON, or
pairs such as count:=2 and sku=A-1. With --wait, the command prints the flow's reply, and fails if
there is none.

With search terms, the command posts the message once to each matching open flow. It first counts
the flows and asks for confirmation.`,
		Example: `heddle post 01a28870-55c1 item sku=A-1 count:=2
heddle post kind:flow:sell at:packed packed --dry-run
heddle post --unique cart-7 checkout --wait 30s
heddle post 01a28863-1f0e/order withdraw '"too late"' --id ticket-412`,
		Args: func(cmd *cobra.Command, args []string) error {
			return namedArgs("ID", "SIGNAL")(cmd, args[:min(len(args), 2)])
		},
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if words := searchWordsIn(args); len(words) > 0 && !unique {
				if wait != 0 || req.Path != "" || req.Id != "" {
					return usageErrorf("--wait, --path and --id need a single flow; omit them when you use search terms")
				}
				return bulk.postToMany(cmd.Context(), words, args[len(words):])
			}
			if bulk.dryRun {
				return usageErrorf("--dry-run needs search terms, such as kind:flow:sell or unique:order-103")
			}
			if wait < 0 {
				return usageErrorf("--wait is %s; use a duration such as 30s", wait)
			}
			req.ValueJson, err = signalValue(args[2:])
			if err != nil {
				return err
			}
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			req.Signal = args[1]
			if unique {
				req.Unique = args[0]
			} else {
				n, err := findNode(cmd.Context(), e, args[0])
				if err != nil {
					return err
				}
				req.WorkflowId = n.workflow
				req.Node = n.numberOrRoot()
				if req.Node != 0 && req.Path != "" {
					return usageErrorf("put the flow's path after the ID or in --path, not both")
				}
				if req.Path == "" && holdsKey(cmd.Context(), e, n, args[0]) { // the message then follows the key
					req.WorkflowId, req.Unique = "", args[0]
				}
			}
			res, err := p.postMessage(cmd.Context(), e, &req, wait)
			if err != nil {
				return err
			}
			name := p.shortID(res.GetWorkflowId())
			if unique || typedKey(args[0]) != "" {
				name = args[0]
			}
			return p.printPostResult(res, &req, name, wait)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&unique, "unique", false, "treat the first argument as a run's unique key instead of an ID")
	flags.StringVar(&req.Path, "path", "", "`path` of the flow, if it is part of a larger run")
	flags.StringVar(&req.Id, "id", "", "message `id` for deduplication; a message posted again with the same ID is delivered only once")
	flags.BoolVarP(&bulk.yes, "yes", "y", false, "with search terms, do not ask for confirmation")
	flags.BoolVar(&bulk.dryRun, "dry-run", false, "with search terms, show what would change without changing it")
	flags.DurationVar(&wait, "wait", 0, "how long to wait for the reply, such as 30s")
	return cmd
}

// holdsKey reports whether a word is the unique key that a run holds now.
func holdsKey(ctx context.Context, e *dial.Engine, n node, word string) bool {
	res, err := e.Workflows.Find(ctx, connect.NewRequest(&heddlev1.FindRequest{Unique: word}))
	return err == nil && res.Msg.GetHolds() && n == node{res.Msg.GetWorkflowId(), wholeRun}
}

// postMessage posts a message, and asks again under the same id until it has the reply or the time is over.
func (p *program) postMessage(ctx context.Context, e *dial.Engine, req *heddlev1.PostRequest, wait time.Duration) (*heddlev1.PostResponse, error) {
	isNewID := req.Id == ""
	if isNewID {
		req.Id = uuid.NewString()
	}
	var stored *heddlev1.PostResponse
	for {
		if wait > 0 {
			req.Wait = durationpb.New(min(wait, replyPollTimeout))
		}
		res, err := callWithID(ctx, p, func(bool) (*connect.Response[heddlev1.PostResponse], error) {
			return e.Workflows.Post(ctx, connect.NewRequest(req))
		})
		if err != nil {
			return nil, err
		}
		if res.Msg.GetPosted() { // only the first answer says which flow is waiting for the message
			stored = res.Msg
		}
		wait -= replyPollTimeout
		if wait <= 0 || res.Msg.GetState() > heddlev1.MessageState_MESSAGE_STATE_RECEIVED {
			res.Msg.Posted = stored != nil || isNewID // the first response may have been lost
			res.Msg.AwaitedAt = stored.GetAwaitedAt()
			res.Msg.AwaitedNode = stored.GetAwaitedNode()
			return res.Msg, nil
		}
	}
}

// printPostResult says what has become of a message. name is what to call its run.
func (p *program) printPostResult(res *heddlev1.PostResponse, req *heddlev1.PostRequest, name string, wait time.Duration) error {
	run := res.GetWorkflowId()
	signal := req.GetSignal()
	switch res.GetState() {
	case heddlev1.MessageState_MESSAGE_STATE_UNSPECIFIED:
		if !res.GetPosted() {
			return p.printResult(res, run, "%s already has the message %s with the ID %s", name, signal, req.GetId())
		}
		if elsewhere := p.redirectAdvice(res, req); elsewhere != "" {
			defer p.say(strings.Split(elsewhere, "\n")...)
			return p.printResult(res, run, "%s is unread in the mailbox of %s", signal, name)
		}
		return p.printResult(res, run, "posted %s to %s", signal, name)
	case heddlev1.MessageState_MESSAGE_STATE_REPLIED:
		if p.quiet || p.format == output.JSON || len(res.GetReply()) == 0 {
			return p.printResult(res, run, "%s has replied to %s", name, signal)
		}
		return p.out.Line("%s", payloadText(res.GetReplyJson(), res.GetReply()))
	case heddlev1.MessageState_MESSAGE_STATE_REJECTED:
		return fmt.Errorf("the flow rejected %s: %s", signal, res.GetError())
	case heddlev1.MessageState_MESSAGE_STATE_NO_REPLY:
		return fmt.Errorf("the flow received %s, and continued without replying", signal)
	case heddlev1.MessageState_MESSAGE_STATE_UNREAD:
		return fmt.Errorf("the flow finished without receiving %s", signal)
	}
	if elsewhere := p.redirectAdvice(res, req); elsewhere != "" {
		return fmt.Errorf("%s is unread in the mailbox of %s after %s; %s", signal, name, wait, elsewhere)
	}
	return fmt.Errorf("%s was posted, but has no reply after %s; to keep waiting, repeat the command with --id %s", signal, wait, req.GetId())
}

package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) queueCommand() *cobra.Command {
	noun := &cobra.Command{Use: "queue COMMAND", Short: "list, pause and resume queues, and move jobs", Example: "heddle queue list"}
	addSubcommands(noun, p.queueListCommand(), p.queuePauseCommand(), p.queueResumeCommand(), p.queueMoveCommand())
	return noun
}

func listQueues(ctx context.Context, e *dial.Engine) ([]*heddlev1.Queue, error) {
	res, err := e.Queues.List(ctx, connect.NewRequest(&heddlev1.QueueServiceListRequest{}))
	if err != nil {
		return nil, err
	}
	return res.Msg.GetQueues(), nil
}

func (p *program) completeQueues() cobra.CompletionFunc {
	return p.completeFromEngine(func(ctx context.Context, e *dial.Engine, _ string) ([]cobra.Completion, error) {
		all, err := listQueues(ctx, e)
		return mapped(all, (*heddlev1.Queue).GetName), err
	})
}

func (p *program) queueListCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:         "list",
		Short:       "show the number of waiting and running jobs in each queue",
		Example:     "heddle queue list -o csv",
		SuggestFor:  []string{"ls", "get", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		all, err := listQueues(ctx, e)
		if err != nil {
			return err
		}
		rate := func(q *heddlev1.Queue) string { return strconv.FormatFloat(q.GetRate(), 'f', 1, 64) }
		return listing[*heddlev1.Queue]{
			id: (*heddlev1.Queue).GetName, emptyText: "no queue has had a job yet",
			columns: []output.Column{{Title: "queue"}, {Title: "waiting"}, {Title: "running"}, {Title: "per second"}, {Title: "oldest"}, {Title: "paused"}},
			tableRow: func(q *heddlev1.Queue) []string {
				return []string{q.GetName(), atLeast(q.GetAvailable(), q.GetMore()), english.Number(q.GetRunning()), rate(q), p.agoText(q.GetOldest()), yesOrEmpty(q.GetPaused())}
			},
			csvColumns: "queue,waiting,more,running,rate,oldest,paused",
			csvRow: func(q *heddlev1.Queue) []string {
				return []string{
					q.GetName(), decimal(q.GetAvailable()), strconv.FormatBool(q.GetMore()), decimal(q.GetRunning()), rate(q), utcText(q.GetOldest()), strconv.FormatBool(q.GetPaused()),
				}
			},
		}.print(p, all, &heddlev1.QueueServiceListResponse{Queues: all})
	})
}

func (p *program) queuePauseCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:               "pause NAME",
		Short:             "pause a queue, so that none of its jobs start",
		Example:           "heddle queue pause bulk",
		Args:              namedArgs("NAME"),
		ValidArgsFunction: p.completeQueues(),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		all, err := listQueues(ctx, e)
		if err != nil {
			return err
		}
		res, err := e.Queues.Pause(ctx, connect.NewRequest(&heddlev1.QueueServicePauseRequest{Queue: args[0]}))
		if err != nil {
			return err
		}
		if !slices.Contains(mapped(all, (*heddlev1.Queue).GetName), args[0]) {
			defer p.say("this queue has had no job yet; check its name with: " + p.commandLine("queue", "list"))
		}
		return p.printResult(res.Msg, args[0], "%s: paused; running jobs finish, and no others start", args[0])
	})
}

func (p *program) queueResumeCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:               "resume NAME",
		Short:             "resume a paused queue",
		Example:           "heddle queue resume bulk",
		SuggestFor:        []string{"unpause"},
		Args:              namedArgs("NAME"),
		ValidArgsFunction: p.completeQueues(),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		all, err := listQueues(ctx, e)
		if err != nil {
			return err
		}
		if !slices.Contains(mapped(all, (*heddlev1.Queue).GetName), args[0]) {
			return fmt.Errorf("there is no queue %q; see: %s", args[0], p.commandLine("queue", "list"))
		}
		res, err := e.Queues.Resume(ctx, connect.NewRequest(&heddlev1.QueueServiceResumeRequest{Queue: args[0]}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, args[0], "%s: resumed", args[0])
	})
}

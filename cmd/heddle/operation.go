package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

func (p *program) operationCommand() *cobra.Command {
	noun := &cobra.Command{Use: "operation COMMAND", Short: "list and stop bulk operations", Example: "heddle operation list -o json"}
	addSubcommands(noun, p.operationListCommand(), p.operationStopCommand())
	return noun
}

func listOperations(ctx context.Context, e *dial.Engine, running bool, maxRows int32) ([]*heddlev1.Operation, string, error) {
	return readPages(maxRows, func(size int32, token string) ([]*heddlev1.Operation, string, error) {
		res, err := e.Operations.List(ctx, connect.NewRequest(&heddlev1.OperationServiceListRequest{Running: running, PageSize: size, PageToken: token}))
		if err != nil {
			return nil, "", err
		}
		return res.Msg.GetOperations(), res.Msg.GetNextPageToken(), nil
	})
}

// verbAndState returns the command that starts such an operation, and its state.
func verbAndState(op *heddlev1.Operation) (verb, state string) {
	verb = strings.ToLower(strings.TrimPrefix(op.GetAction().String(), "ACTION_"))
	state = "done"
	if op.GetAction() == heddlev1.Action_ACTION_RUN_NOW {
		verb = "trigger"
	}
	if op.GetSkip() {
		verb = "skip"
	}
	if op.GetForce() {
		verb = "force-" + verb
	}
	verb = strings.ReplaceAll(verb, "_", "-")
	if op.GetFinishedAt() == nil {
		state = "running"
	} else if op.GetStopRequested() {
		state = "stopped"
	}
	return verb, state
}

// maxSkippedFlows is how many skipped flows an operation records.
const maxSkippedFlows = 10_000

// skippedFlowsText counts the flows that were skipped, and says if the list may be incomplete.
func skippedFlowsText(skipped []string) string {
	text := english.Count(len(skipped), "flow")
	if len(skipped) >= maxSkippedFlows {
		text += " or more (the engine records no further IDs)"
	}
	return text
}

// restartCommand returns the command that restarts some flows as op would have. With --state, IDs select the last call
// with the name, as in op. It lists every state, because the flows may have continued since.
func (p *program) restartCommand(op *heddlev1.Operation, flows []string) string {
	states := strings.Join(mapped(restartableStates, stateName), ",")
	words := slices.Concat([]string{"retry"}, flows, []string{"--from", shell.Word(op.GetFromCall()), "--state", states})
	return p.commandLine(words...)
}

func (p *program) operationListCommand() *cobra.Command {
	var maxRows int32
	cmd := p.withEngine(&cobra.Command{
		Use:         "list",
		Short:       "list bulk operations and their progress, newest first",
		Example:     "heddle operation list -n 10 -o csv",
		SuggestFor:  []string{"ls", "get", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		all, nextPageToken, err := listOperations(ctx, e, false, maxRows)
		if err != nil {
			return err
		}
		defer p.sayIfMoreRows(len(all), nextPageToken)
		short := p.idShortener(mapped(all, (*heddlev1.Operation).GetId))
		return listing[*heddlev1.Operation]{
			id: (*heddlev1.Operation).GetId, emptyText: "there are no bulk operations",
			columns: []output.Column{{Title: "id"}, {Title: "action"}, {Title: "state"}, {Title: "changed"}, {Title: "started"}, {Title: "by", Cut: true}, {Title: "note", Spare: true}},
			tableRow: func(op *heddlev1.Operation) []string {
				verb, state := verbAndState(op)
				if to := op.GetMove(); to != nil {
					verb += " to " + destinationText(to)
				}
				changed := english.Number(op.GetChanged()) + " of " + atLeast(op.GetTotal(), op.GetMore())
				return []string{short(op.GetId()), verb, state, changed, p.agoText(op.GetCreatedAt()), op.GetAuthor(), op.GetNote()}
			},
			csvColumns: "id,action,state,total,done,changed,failed,started,ended,by,note,error,queue,priority",
			csvRow: func(op *heddlev1.Operation) []string {
				verb, state := verbAndState(op)
				return []string{
					op.GetId(), verb, state, decimal(op.GetTotal()), decimal(op.GetDone()), decimal(op.GetChanged()), decimal(op.GetFailed()),
					utcText(op.GetCreatedAt()), utcText(op.GetFinishedAt()), op.GetAuthor(), op.GetNote(), op.GetError(),
					op.GetMove().GetQueue(), priorityText(op.GetMove()),
				}
			},
		}.print(p, all, &heddlev1.OperationServiceListResponse{Operations: all, NextPageToken: nextPageToken})
	})
	addRowsFlag(cmd, &maxRows, 50)
	return cmd
}

func (p *program) operationStopCommand() *cobra.Command {
	const maxRows = 10_000
	return p.withEngine(&cobra.Command{
		Use:        "stop ID",
		Short:      "stop a bulk operation without reverting its changes",
		Example:    "heddle operation stop 01a28999-42aa",
		SuggestFor: []string{"cancel", "abort"},
		Args:       namedArgs("ID"),
		ValidArgsFunction: p.completeFromEngine(func(ctx context.Context, e *dial.Engine, _ string) ([]cobra.Completion, error) {
			all, _, err := listOperations(ctx, e, true, maxRows)
			return mapped(all, (*heddlev1.Operation).GetId), err
		}),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		if !idPrefixPattern.MatchString(args[0]) {
			return usageErrorf("%q is not an ID such as 01a28999-42aa", args[0])
		}
		all, _, err := listOperations(ctx, e, true, maxRows)
		if err != nil {
			return err
		}
		ids := slices.DeleteFunc(mapped(all, (*heddlev1.Operation).GetId), func(id string) bool { return !strings.HasPrefix(id, strings.ToLower(args[0])) })
		if len(ids) == 0 {
			return fmt.Errorf("no running operation has an ID that begins with %s; see: %s", args[0], p.commandLine("operation", "list"))
		} else if len(ids) > 1 {
			return fmt.Errorf("several IDs begin with %s; use a longer prefix:\n%s", args[0], strings.Join(ids, "\n"))
		}
		res, err := e.Operations.Stop(ctx, connect.NewRequest(&heddlev1.OperationServiceStopRequest{Id: ids[0]}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, ids[0], "%s is stopping; the changes that it already made are not reverted", p.shortID(ids[0]))
	})
}

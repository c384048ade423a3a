package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) workerCommand() *cobra.Command {
	noun := &cobra.Command{Use: "worker COMMAND", Short: "run, list and drain workers", Example: "heddle worker list"}
	addSubcommands(noun, p.workerRunCommand(), p.workerListCommand(), p.workerDrainCommand())
	return noun
}

func listSessions(ctx context.Context, e *dial.Engine) ([]*heddlev1.Session, error) {
	res, err := e.Sessions.List(ctx, connect.NewRequest(&heddlev1.SessionServiceListRequest{}))
	if err != nil {
		return nil, err
	}
	return res.Msg.GetSessions(), nil
}

func sessionID(s *heddlev1.Session) string { return strconv.FormatUint(s.GetId(), 10) }

func sessionState(s *heddlev1.Session) string {
	switch {
	case s.GetClosing():
		return "lost"
	case s.GetDraining():
		return "draining"
	}
	return "connected"
}

func (p *program) workerListCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:         "list",
		Short:       "list workers and what they run",
		Example:     "heddle worker list -o csv",
		SuggestFor:  []string{"ls", "get", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		all, err := listSessions(ctx, e)
		if err != nil {
			return err
		}
		return listing[*heddlev1.Session]{
			id: sessionID, emptyText: "no worker is connected; to start the built-in worker: " + p.commandLine("worker", "run"),
			columns: []output.Column{{Title: "id"}, {Title: "worker", Cut: true}, {Title: "state"}, {Title: "running"}, {Title: "kinds", Cut: true}, {Title: "queues", Spare: true}},
			tableRow: func(s *heddlev1.Session) []string {
				running := decimal(s.GetRunning())
				if s.GetSlots() > 0 {
					running += " of " + decimal(s.GetSlots())
				}
				return []string{sessionID(s), s.GetWorker(), sessionState(s), running, strings.Join(s.GetKinds(), ", "), strings.Join(s.GetQueues(), ", ")}
			},
			csvColumns: "id,worker,state,running,slots,kinds,queues,version,opened",
			csvRow: func(s *heddlev1.Session) []string {
				return []string{
					sessionID(s), s.GetWorker(), sessionState(s), decimal(s.GetRunning()), decimal(s.GetSlots()),
					strings.Join(s.GetKinds(), ","), strings.Join(s.GetQueues(), ","), s.GetVersion(), utcText(s.GetOpenedAt()),
				}
			},
		}.print(p, all, &heddlev1.SessionServiceListResponse{Sessions: all})
	})
}

func (p *program) workerDrainCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:   "drain ID",
		Short: "let a worker finish its jobs and stop",
		Long: `Tells a worker to stop accepting jobs, and to stop when its running jobs have finished. ID is the
worker's ID or name, as shown by "heddle worker list".`,
		Example:    "heddle worker drain mailer-2",
		SuggestFor: []string{"stop", "kill"},
		Args:       namedArgs("ID"),
		ValidArgsFunction: p.completeFromEngine(func(ctx context.Context, e *dial.Engine, _ string) ([]cobra.Completion, error) {
			all, err := listSessions(ctx, e)
			return mapped(all, func(s *heddlev1.Session) string {
				return cobra.CompletionWithDesc(sessionID(s), output.Plain(s.GetWorker()))
			}), err
		}),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		all, err := listSessions(ctx, e)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(s *heddlev1.Session) bool { return sessionID(s) != args[0] && s.GetWorker() != args[0] })
		switch {
		case len(all) == 0:
			return fmt.Errorf("no worker has the ID or name %q; see: %s", args[0], p.commandLine("worker", "list"))
		case len(all) > 1:
			return fmt.Errorf("several workers have the name %q; use one of their IDs:\n%s", args[0], strings.Join(mapped(all, sessionID), "\n"))
		}
		res, err := e.Sessions.Drain(ctx, connect.NewRequest(&heddlev1.SessionServiceDrainRequest{Session: all[0].GetId()}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, sessionID(all[0]), "%s accepts no more jobs, and stops when its running jobs have finished", all[0].GetWorker())
	})
}

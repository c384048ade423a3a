package main

import (
	"context"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/enginecmd"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) clusterCommand() *cobra.Command {
	noun := &cobra.Command{Use: "cluster COMMAND", Short: "inspect and manage the cluster of engines", Example: "heddle cluster status"}
	addSubcommands(noun, p.clusterStatusCommand(), p.clusterResumeCommand(), p.clusterTransferCommand(), p.clusterRemoveCommand(), p.clusterAdoptCommand())
	return noun
}

func (p *program) clusterStatusCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:        "status",
		Short:      "show the engines, and whether a leader is dispatching jobs",
		Long:       "Shows the engines of the cluster. The exit code is 1 if no leader is dispatching jobs, or if the cluster is on hold.",
		Example:    "heddle cluster status\nheddle -e prod cluster status -o json",
		SuggestFor: []string{"list", "ls", "show"},
		Args:       namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		res, err := e.Cluster.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
		switch {
		case err != nil:
		case p.quiet:
			err = printIDs(p, res.Msg.GetMembers(), (*heddlev1.Member).GetId)
		case p.format == output.JSON:
			err = p.out.Message(res.Msg)
		default:
			err = enginecmd.ShowCluster(p.out, res.Msg)
		}
		if err != nil {
			return err
		}
		return enginecmd.ClusterTrouble(res.Msg)
	})
}

func (p *program) completeMembers() cobra.CompletionFunc {
	return p.completeFromEngine(func(ctx context.Context, e *dial.Engine, _ string) ([]cobra.Completion, error) {
		res, err := e.Cluster.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
		if err != nil {
			return nil, err
		}
		return mapped(res.Msg.GetMembers(), (*heddlev1.Member).GetId), nil
	})
}

func (p *program) clusterTransferCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:               "transfer [NODE]",
		Short:             "transfer leadership to NODE, or to the most up-to-date engine",
		Example:           "heddle cluster transfer b",
		Args:              namedArgs("[NODE]"),
		ValidArgsFunction: p.completeMembers(),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		res, err := e.Cluster.Transfer(ctx, connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: append(args, "")[0]}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, res.Msg.GetLeader(), "%s leads", res.Msg.GetLeader())
	})
}

func (p *program) clusterRemoveCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:               "remove NODE",
		Short:             "permanently remove an engine from the cluster",
		Example:           "heddle cluster remove c",
		SuggestFor:        []string{"rm", "delete"},
		Args:              namedArgs("NODE"),
		ValidArgsFunction: p.completeMembers(),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		res, err := e.Cluster.Remove(ctx, connect.NewRequest(&heddlev1.ClusterServiceRemoveRequest{Id: args[0]}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, args[0], "%s is no longer a member; stop its engine, and delete its data directory before you let it rejoin the cluster", args[0])
	})
}

func (p *program) clusterAdoptCommand() *cobra.Command {
	var owner string
	cmd := p.withEngine(&cobra.Command{
		Use:   "adopt --owner ID",
		Short: "take over the database of a permanently lost cluster",
		Long: `Takes over the database of a cluster that is permanently lost. --owner is the ID of that cluster.

Jobs that were running in the lost cluster run again, even jobs that allow only one attempt. So if
any job is due, the cluster is on hold until you run "heddle cluster resume".`,
		Example: "heddle cluster adopt --owner 01a28800-0000-7000-8000-000000000000",
		Args:    namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		if owner == "" {
			return usageErrorf(`heddle cluster adopt needs --owner, the ID of the cluster that owns the database; "heddle cluster status" and the engine's log show it`)
		}
		res, err := e.Cluster.Adopt(ctx, connect.NewRequest(&heddlev1.ClusterServiceAdoptRequest{Owner: owner}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, owner, "this cluster now owns the database; its leader takes over within seconds, "+
			`and stays on hold until "heddle cluster resume" if any job may have been running`)
	})
	cmd.Flags().StringVar(&owner, "owner", "", "`id` of the cluster that owns the database")
	return cmd
}

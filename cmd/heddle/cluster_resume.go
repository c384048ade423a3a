package main

import (
	"context"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) clusterResumeCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:   "resume",
		Short: "end the hold after a restore, so that jobs and scheduled runs start",
		Long: `Ends the cluster's hold. A cluster is on hold if its database was copied, restored or adopted, or
if an engine was started with --paused. "heddle status" shows the cause.

Work that finished after the backup runs again, so first cancel whatever must not be repeated, and
resend lost messages, signals and approvals. Paused queues and schedules stay paused.`,
		Example:    "heddle cluster resume",
		SuggestFor: []string{"release", "unhold", "unpause"},
		Args:       namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		res, err := e.Cluster.Resume(ctx, connect.NewRequest(&heddlev1.ClusterServiceResumeRequest{}))
		if err != nil {
			return err
		}
		if res.Msg.GetHold() == "" {
			return p.printResult(res.Msg, "", "the cluster is not on hold")
		}
		return p.printResult(res.Msg, "", "resumed the cluster, which was on hold because %s", res.Msg.GetHold())
	})
}

package main

import (
	"context"
	"fmt"
	"strconv"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) kindCommand() *cobra.Command {
	noun := &cobra.Command{Use: "kind COMMAND", Short: "show statistics and stored defaults for job kinds", Example: "heddle kind list"}
	addSubcommands(noun, p.kindListCommand(), p.kindDefaultsCommand(), p.kindResetCommand())
	return noun
}

func (p *program) kindListCommand() *cobra.Command {
	req := &heddlev1.StatsServiceKindsRequest{}
	cmd := p.withEngine(&cobra.Command{
		Use:         "list",
		Short:       "show recent attempts, failures and latency for each job kind, with slowdowns first",
		Example:     "heddle kind list --minutes 15",
		SuggestFor:  []string{"ls", "get", "show"},
		Annotations: allowsCSV,
		Args:        namedArgs(),
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		res, err := e.Stats.Kinds(ctx, connect.NewRequest(req))
		if err != nil {
			return err
		}
		if more := res.Msg.GetMore(); more > 0 {
			defer p.say(fmt.Sprintf("and %d more; -n shows up to 500", more))
		}
		failed := func(k *heddlev1.KindStats) int64 { return k.GetNow().GetFailed() + k.GetNow().GetRetried() }
		attempts := func(k *heddlev1.KindStats) int64 {
			return k.GetNow().GetSucceeded() + k.GetNow().GetCancelled() + failed(k)
		}
		return listing[*heddlev1.KindStats]{
			id: (*heddlev1.KindStats).GetKind, emptyText: "no attempt finished recently",
			columns: []output.Column{{Title: "kind", Cut: true}, {Title: "attempts"}, {Title: "failed"}, {Title: "waits p50"}, {Title: "runs p50"}, {Title: "runs p95"}, {Title: "slower"}},
			tableRow: func(k *heddlev1.KindStats) []string {
				now := k.GetNow()
				slower := ""
				if k.GetSlower() > 0 {
					slower = fmt.Sprintf("%.1f times", k.GetSlower())
				}
				return []string{k.GetKind(), english.Number(attempts(k)), english.Number(failed(k)), preciseSpan(now.GetWaitP50()), preciseSpan(now.GetRunP50()), preciseSpan(now.GetRunP95()), slower}
			},
			csvColumns: "kind,attempts,failed,wait_p50_ms,wait_p95_ms,run_p50_ms,run_p95_ms,slower",
			csvRow: func(k *heddlev1.KindStats) []string {
				now := k.GetNow()
				times := mapped([]*durationpb.Duration{now.GetWaitP50(), now.GetWaitP95(), now.GetRunP50(), now.GetRunP95()},
					func(d *durationpb.Duration) string { return decimal(d.AsDuration().Milliseconds()) })
				return append(append([]string{k.GetKind(), decimal(attempts(k)), decimal(failed(k))}, times...), strconv.FormatFloat(k.GetSlower(), 'f', 1, 64))
			},
		}.print(p, res.Msg.GetKinds(), res.Msg)
	})
	cmd.Flags().Int32Var(&req.Minutes, "minutes", 0, "time window in minutes, 1 to 60; default: 5")
	cmd.Flags().StringVar(&req.Queue, "queue", "", "count only jobs in the queue with this `name`")
	addRowsFlag(cmd, &req.Limit, 50)
	return cmd
}

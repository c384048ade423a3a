package main

import (
	"context"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) scheduleTriggerCommand() *cobra.Command {
	return p.withSchedule(&cobra.Command{
		Use:        "trigger NAME",
		Short:      "start a run now",
		Long:       "Starts a run now, even if another run is in progress or the schedule is paused.",
		Example:    "heddle schedule trigger close-books",
		SuggestFor: []string{"run", "start", "fire"},
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		req := &heddlev1.ScheduleServiceTriggerRequest{Name: name, WorkflowId: newID()}
		res, err := callWithID(ctx, p, func(bool) (*connect.Response[heddlev1.ScheduleServiceTriggerResponse], error) {
			return e.Schedules.Trigger(ctx, connect.NewRequest(req))
		})
		if err != nil {
			return err
		}
		run := res.Msg.GetWorkflowId()
		outcome := "started"
		if res.Msg.GetJoined() {
			outcome = "was already in progress"
		}
		return p.printResult(res.Msg, run, "%s: run %s %s", name, p.shortID(run), outcome)
	})
}

func (p *program) scheduleBackfillCommand() *cobra.Command {
	var (
		from, to, overlap string
		dryRun, yes       bool
		includeCovered    bool
	)
	cmd := p.withSchedule(&cobra.Command{
		Use:   "backfill NAME",
		Short: "run a schedule's past occurrences that never ran",
		Long: `Runs the past occurrences of a schedule that did not run, oldest first. The command first counts
them and asks for confirmation. To stop a backfill, use "heddle schedule stop-backfill".

The period of a run includes the skipped and missed occurrences before it. The command fails if the
range has such an occurrence, unless you add --include-covered.`,
		Example: "heddle schedule backfill close-books --from 7d --dry-run\nheddle schedule backfill close-books --from 2026-12-01 --to 2026-12-08 --yes",
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		req := &heddlev1.ScheduleServiceBackfillRequest{Name: name, DryRun: true, IncludeCovered: includeCovered}
		if from == "" {
			return usageErrorf("%s needs --from, as in: heddle schedule backfill %s --from 1d", "heddle schedule backfill", name)
		}
		var err error
		req.From, err = p.timeFlag("from", from, when.Past)
		if err != nil {
			return err
		}
		req.To, err = p.timeFlag("to", to, when.Past)
		if err != nil {
			return err
		}
		if overlap != "" {
			req.Overlap = heddlev1.Overlap(heddlev1.Overlap_value["OVERLAP_"+strings.ToUpper(overlap)])
			if req.Overlap == 0 {
				return usageErrorf("--overlap: %q is not queue or allow", overlap)
			}
		}
		res, err := e.Schedules.Backfill(ctx, connect.NewRequest(req))
		if err != nil {
			return err
		}
		n := english.Count(res.Msg.GetTimes(), "past occurrence")
		if dryRun || res.Msg.GetTimes() == 0 {
			return p.printResult(res.Msg, name, "%s: %s would start", name, n)
		}
		if err := p.confirm(yes, "%sStart %s of %s?", p.enginePrefix(), n, name); err != nil {
			return err
		}
		req.DryRun = false
		res, err = e.Schedules.Backfill(ctx, connect.NewRequest(req))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, name, "%s: %s will start", name, english.Count(res.Msg.GetTimes(), "past occurrence"))
	})
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVar(&from, "from", "", "backfill occurrences since this `time`, such as 2026-12-18, 14:00 or 3d")
	cmd.Flags().StringVar(&to, "to", "", "backfill occurrences before this `time`; default: now")
	cmd.Flags().StringVar(&overlap, "overlap", "", `"queue" runs the occurrences one at a time, and "allow" runs them all at once (default queue)`)
	cmd.Flags().BoolVar(&includeCovered, "include-covered", false, "also start the occurrences whose time another run has covered")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "count the occurrences without starting them")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	completeFlag(cmd, "overlap", fixedCompletions("queue", "allow"))
	return cmd
}

func (p *program) scheduleStopBackfillCommand() *cobra.Command {
	return p.withSchedule(&cobra.Command{
		Use:   "stop-backfill NAME",
		Short: "stop a backfill, discarding the runs that have not started",
		Long: `Stops a backfill by removing the occurrences that have not started. Runs that have started continue.
You can backfill the removed occurrences again later.`,
		Example: "heddle schedule stop-backfill close-books",
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		res, err := e.Schedules.StopBackfill(ctx, connect.NewRequest(&heddlev1.ScheduleServiceStopBackfillRequest{Name: name}))
		if err != nil {
			return err
		}
		if res.Msg.GetTimes() == 0 {
			return p.printResult(res.Msg, name, "%s: no backfilled occurrences were waiting", name)
		}
		return p.printResult(res.Msg, name, "%s: the backfill is stopped, and runs that have started continue; occurrences removed: %s", name, english.Number(res.Msg.GetTimes()))
	})
}

func (p *program) schedulePauseCommand() *cobra.Command {
	var note string
	cmd := p.withSchedule(&cobra.Command{
		Use:        "pause NAME",
		Short:      "pause a schedule, so that its occurrences start no runs",
		Example:    "heddle schedule pause close-books --note 'until the audit is over'",
		SuggestFor: []string{"stop", "disable", "suspend"},
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		res, err := e.Schedules.Pause(ctx, connect.NewRequest(&heddlev1.ScheduleServicePauseRequest{Name: name, Note: note}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, name, "%s is paused", name)
	})
	cmd.Flags().StringVar(&note, "note", "", "`reason` to record with the pause")
	return cmd
}

func (p *program) scheduleResumeCommand() *cobra.Command {
	var catchUp bool
	cmd := p.withSchedule(&cobra.Command{
		Use:        "resume NAME",
		Short:      "resume a paused schedule",
		Example:    "heddle schedule resume close-books --catch-up",
		SuggestFor: []string{"enable", "unpause", "continue"},
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		res, err := e.Schedules.Resume(ctx, connect.NewRequest(&heddlev1.ScheduleServiceResumeRequest{Name: name, CatchUp: catchUp}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, name, "%s is active again", name)
	})
	cmd.Flags().BoolVar(&catchUp, "catch-up", false, "also run the latest occurrence that was due during the pause")
	return cmd
}

func (p *program) scheduleDeleteCommand() *cobra.Command {
	var yes bool
	cmd := p.withSchedule(&cobra.Command{
		Use:        "delete NAME",
		Short:      "delete a schedule and its history",
		Long:       "Deletes a schedule and its history of occurrences. Runs that have started continue.",
		Example:    "heddle schedule delete close-books --yes",
		SuggestFor: []string{"rm", "remove", "del"},
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		if err := p.confirm(yes, "%sDelete the schedule %s and its history?", p.enginePrefix(), name); err != nil {
			return err
		}
		res, err := e.Schedules.Delete(ctx, connect.NewRequest(&heddlev1.ScheduleServiceDeleteRequest{Name: name}))
		if err != nil {
			return err
		}
		return p.printResult(res.Msg, name, "%s is deleted", name)
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

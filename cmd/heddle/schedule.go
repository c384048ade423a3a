package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/cron"
)

func (p *program) scheduleCommand() *cobra.Command {
	noun := &cobra.Command{
		Use:   "schedule COMMAND",
		Short: "manage cron schedules",
		Example: `heddle schedule set ping --cron '*/5 * * * *' http url=https://example.com
heddle schedule list
heddle schedule runs ping`,
	}
	addSubcommands(noun, p.scheduleListCommand(), p.scheduleShowCommand(), p.scheduleRunsCommand(), p.scheduleNextCommand(), p.scheduleSetCommand(), p.scheduleApplyCommand(),
		p.scheduleTriggerCommand(), p.scheduleBackfillCommand(), p.scheduleStopBackfillCommand(),
		p.schedulePauseCommand(), p.scheduleResumeCommand(), p.scheduleDeleteCommand())
	return noun
}

// withSchedule makes a command about one schedule.
func (p *program) withSchedule(cmd *cobra.Command, do func(ctx context.Context, e *dial.Engine, name string) error) *cobra.Command {
	cmd.Args = namedArgs("NAME")
	cmd.ValidArgsFunction = p.completeSchedules()
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, err := p.openEngine()
		if err != nil {
			return err
		}
		return do(cmd.Context(), e, args[0])
	}
	return cmd
}

func (p *program) completeSchedules() cobra.CompletionFunc {
	return p.completeFromEngine(func(ctx context.Context, e *dial.Engine, prefix string) ([]cobra.Completion, error) {
		res, err := e.Schedules.List(ctx, connect.NewRequest(&heddlev1.ScheduleServiceListRequest{Search: prefix, PageSize: 500}))
		if err != nil {
			return nil, err
		}
		var names []cobra.Completion
		for _, s := range res.Msg.GetSchedules() {
			if strings.HasPrefix(s.GetSchedule().GetName(), prefix) {
				names = append(names, cobra.CompletionWithDesc(s.GetSchedule().GetName(), s.GetWords()))
			}
		}
		return names, nil
	})
}

func (p *program) scheduleListCommand() *cobra.Command {
	var owner string
	var maxRows int32
	cmd := &cobra.Command{
		Use:         "list [WORDS]",
		Short:       "list schedules with their last outcome and next occurrence",
		Example:     "heddle schedule list\nheddle schedule list books --owner billing",
		SuggestFor:  []string{"ls", "get"},
		Annotations: allowsCSV,
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			all, nextPageToken, err := readPages(maxRows, schedulePageReader(cmd.Context(), e, strings.Join(args, " "), owner))
			if err != nil {
				return err
			}
			p.sayIfMoreRows(len(all), nextPageToken)
			return p.printSchedules(all, nextPageToken)
		},
	}
	cmd.Flags().StringVar(&owner, "owner", "", "show only the schedules of this `owner`, as given to \"heddle schedule apply\"")
	addRowsFlag(cmd, &maxRows, 50)
	return cmd
}

// schedulePageReader returns a function that reads one page of schedules. The search text and the owner may be empty.
func schedulePageReader(ctx context.Context, e *dial.Engine, search, owner string) func(int32, string) ([]*heddlev1.ScheduleView, string, error) {
	return func(size int32, token string) ([]*heddlev1.ScheduleView, string, error) {
		res, err := e.Schedules.List(ctx, connect.NewRequest(&heddlev1.ScheduleServiceListRequest{Search: search, Owner: owner, PageSize: size, PageToken: token}))
		if err != nil {
			return nil, "", err
		}
		return res.Msg.GetSchedules(), res.Msg.GetNextPageToken(), nil
	}
}

func (p *program) printSchedules(all []*heddlev1.ScheduleView, nextPageToken string) error {
	switch {
	case p.quiet:
		for _, s := range all {
			if err := p.out.Line("%s", s.GetSchedule().GetName()); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(&heddlev1.ScheduleServiceListResponse{Schedules: all, NextPageToken: nextPageToken})
	case p.format == output.CSV:
		var rows [][]string
		for _, s := range all {
			last := lastFire(s)
			rows = append(rows, []string{
				s.GetSchedule().GetName(), s.GetOwner(), s.GetSchedule().GetCron(), cmp.Or(s.GetSchedule().GetZone(), "UTC"),
				utcText(s.GetPausedAt()), utcText(last.GetAt()), fateText(last), utcText(nextTimeOf(s)), outcomeText(last),
			})
		}
		return p.out.CSV([]string{"name", "owner", "cron", "zone", "paused", "last", "fate", "next", "outcome"}, rows)
	}
	g := output.Grid{Columns: []output.Column{
		{Title: "name"}, {Title: "outcome"}, {Title: "last", Spare: true}, {Title: "next", Spare: true}, {Title: "fires", Spare: true},
	}}
	for _, s := range all {
		next := ""
		switch at := nextTimeOf(s); {
		case s.GetPausedAt() != nil:
			next = "paused"
		case at != nil:
			next = when.Show(at.AsTime(), p.now)
		}
		last := lastFire(s)
		at := ""
		if last != nil {
			at = when.Show(last.GetAt().AsTime(), p.now)
		}
		fires := s.GetWords()
		if zone := s.GetSchedule().GetZone(); !sameClock(zone, p.now) {
			fires += ", " + cmp.Or(zone, "UTC")
			g.Columns[3].Title = "next (your time)" // no wider than a time
		}
		outcome := cmp.Or(shownOutcome(last), fateText(last))
		if s.GetBlocked() != "" {
			outcome = "blocked"
		}
		g.Rows = append(g.Rows, []string{s.GetSchedule().GetName(), outcome, at, next, fires})
	}
	return p.out.Grid(g)
}

// sameClock reports whether clocks in a zone show what they show here.
func sameClock(zone string, now time.Time) bool {
	z, err := cron.Zone(zone)
	if err != nil {
		return false
	}
	_, here := now.Zone()
	_, there := now.In(z).Zone()
	return here == there
}

func lastFire(s *heddlev1.ScheduleView) *heddlev1.Fire {
	i := slices.IndexFunc(s.GetFires(), func(f *heddlev1.Fire) bool { return f.GetFate() != heddlev1.Fate_FATE_UNSPECIFIED })
	if i < 0 {
		return nil
	}
	return s.GetFires()[i]
}

func nextTimeOf(s *heddlev1.ScheduleView) *timestamppb.Timestamp {
	if len(s.GetNext()) == 0 {
		return nil
	}
	return s.GetNext()[0].GetAt()
}

func fateText(f *heddlev1.Fire) string {
	if f == nil {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(f.GetFate().String(), "FATE_"))
}

// outcomeText returns the state of the run of a time. It is empty if the time has no run, or the run was removed.
func outcomeText(f *heddlev1.Fire) string {
	if f.GetState() == heddlev1.State_STATE_UNSPECIFIED {
		return ""
	}
	return stateName(f.GetState())
}

// shownOutcome is outcomeText for people.
func shownOutcome(f *heddlev1.Fire) string {
	if f.GetOnHold() {
		return onHoldWord
	}
	return outcomeText(f)
}

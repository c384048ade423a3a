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
	"github.com/heddle-io/heddle/internal/cron"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) schedule() *cobra.Command {
	noun := &cobra.Command{
		Use:   "schedule COMMAND",
		Short: "work that starts by the clock",
		Example: `heddle schedule set ping --cron '*/5 * * * *' http url=https://example.com
heddle schedule list
heddle schedule runs ping`,
	}
	group(noun, p.scheduleList(), p.scheduleShow(), p.scheduleRuns(), p.scheduleNext(), p.scheduleSet(), p.scheduleApply(),
		p.scheduleTrigger(), p.scheduleBackfill(), p.schedulePause(), p.scheduleResume(), p.scheduleDelete())
	return noun
}

// onSchedule makes a command about one schedule.
func (p *program) onSchedule(cmd *cobra.Command, do func(ctx context.Context, e *dial.Engine, name string) error) *cobra.Command {
	cmd.Args = takes("NAME")
	cmd.ValidArgsFunction = p.completeSchedules()
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		e, err := p.open()
		if err != nil {
			return err
		}
		return do(cmd.Context(), e, args[0])
	}
	return cmd
}

func (p *program) completeSchedules() cobra.CompletionFunc {
	return p.live(func(ctx context.Context, e *dial.Engine, begun string) ([]cobra.Completion, error) {
		res, err := e.Schedules.List(ctx, connect.NewRequest(&heddlev1.ScheduleServiceListRequest{Search: begun, PageSize: 500}))
		if err != nil {
			return nil, err
		}
		var names []cobra.Completion
		for _, s := range res.Msg.GetSchedules() {
			if strings.HasPrefix(s.GetSchedule().GetName(), begun) {
				names = append(names, cobra.CompletionWithDesc(s.GetSchedule().GetName(), s.GetWords()))
			}
		}
		return names, nil
	})
}

// rowsFlag adds the flag -n of lists.
func rowsFlag(cmd *cobra.Command, n *int32, preset int32) {
	cmd.Flags().Int32VarP(n, "rows", "n", preset, "largest `number` of rows")
}

func (p *program) scheduleList() *cobra.Command {
	var owner string
	var most int32
	cmd := &cobra.Command{
		Use:         "list [WORDS]",
		Short:       "all schedules, how the last run went, next time",
		Example:     "heddle schedule list\nheddle schedule list books --owner billing",
		SuggestFor:  []string{"ls", "get"},
		Annotations: withRows,
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.open()
			if err != nil {
				return err
			}
			all, more, err := pages(most, func(size int32, token string) ([]*heddlev1.ScheduleView, string, error) {
				res, err := e.Schedules.List(cmd.Context(), connect.NewRequest(&heddlev1.ScheduleServiceListRequest{
					Search: strings.Join(args, " "), Owner: owner, PageSize: size, PageToken: token,
				}))
				if err != nil {
					return nil, "", err
				}
				return res.Msg.GetSchedules(), res.Msg.GetNextPageToken(), nil
			})
			if err != nil {
				return err
			}
			p.more(len(all), more)
			return p.listSchedules(all, more)
		},
	}
	cmd.Flags().StringVar(&owner, "owner", "", "only those of this `owner`")
	rowsFlag(cmd, &most, 50)
	return cmd
}

func (p *program) listSchedules(all []*heddlev1.ScheduleView, more string) error {
	switch {
	case p.quiet:
		for _, s := range all {
			if err := p.out.Line("%s", s.GetSchedule().GetName()); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(&heddlev1.ScheduleServiceListResponse{Schedules: all, NextPageToken: more})
	case p.format == output.CSV:
		var rows [][]string
		for _, s := range all {
			last := lastFire(s)
			rows = append(rows, []string{
				s.GetSchedule().GetName(), s.GetOwner(), s.GetSchedule().GetCron(), cmp.Or(s.GetSchedule().GetZone(), "UTC"),
				utc(s.GetPausedAt()), utc(last.GetAt()), fateOf(last), utc(nextOf(s)), outcomeOf(last),
			})
		}
		return p.out.CSV([]string{"name", "owner", "cron", "zone", "paused", "last", "fate", "next", "outcome"}, rows)
	}
	g := output.Grid{Columns: []output.Column{
		{Title: "name"}, {Title: "outcome"}, {Title: "last", Spare: true}, {Title: "next", Spare: true}, {Title: "fires", Spare: true},
	}}
	for _, s := range all {
		next := ""
		switch at := nextOf(s); {
		case s.GetPausedAt() != nil:
			next = "paused"
		case at != nil:
			next = when.Show(at.AsTime(), p.now)
		}
		last, at := lastFire(s), ""
		if last != nil {
			at = when.Show(last.GetAt().AsTime(), p.now)
		}
		fires := s.GetWords()
		if zone := s.GetSchedule().GetZone(); !sameClock(zone, p.now) {
			fires += ", " + cmp.Or(zone, "UTC")
		}
		outcome := cmp.Or(outcomeOf(last), fateOf(last))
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

// pages reads pages until there are enough rows. The token is that of the next page.
func pages[T any](most int32, read func(size int32, token string) ([]T, string, error)) ([]T, string, error) {
	if most < 1 {
		return nil, "", usage("--rows: %d is not 1 or more", most)
	}
	all, token := []T{}, ""
	for {
		page, next, err := read(min(most-int32(len(all)), 500), token)
		if err != nil {
			return nil, "", err
		}
		all, token = append(all, page...), next
		if token == "" || len(all) >= int(most) {
			return all, token, nil
		}
	}
}

func lastFire(s *heddlev1.ScheduleView) *heddlev1.Fire {
	i := slices.IndexFunc(s.GetFires(), func(f *heddlev1.Fire) bool { return f.GetFate() != heddlev1.Fate_FATE_UNSPECIFIED })
	if i < 0 {
		return nil
	}
	return s.GetFires()[i]
}

func nextOf(s *heddlev1.ScheduleView) *timestamppb.Timestamp {
	if len(s.GetNext()) == 0 {
		return nil
	}
	return s.GetNext()[0].GetAt()
}

func fateOf(f *heddlev1.Fire) string {
	if f == nil {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(f.GetFate().String(), "FATE_"))
}

// outcomeOf says how the run of a time is doing; empty if it has none, or none that is kept.
func outcomeOf(f *heddlev1.Fire) string {
	if f.GetState() == heddlev1.State_STATE_UNSPECIFIED {
		return ""
	}
	return stateOf(f.GetState())
}

// utc writes a time for programs; empty if it is not set.
func utc(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Format(time.RFC3339)
}

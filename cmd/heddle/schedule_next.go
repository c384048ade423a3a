package main

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/cron"
)

func (p *program) scheduleNextCommand() *cobra.Command {
	var zone string
	var times int32
	cmd := &cobra.Command{
		Use:   "next CRON",
		Short: "show the next occurrences of a cron expression, without an engine",
		Example: `heddle schedule next '30 2 * * 1-5' --zone Europe/Berlin
heddle schedule next @daily -n 3`,
		Annotations: allowsCSV,
		Args:        cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return namedArgs("CRON")(cmd, args)
			}
			spec, err := cron.Parse(strings.Join(args, " "))
			if err != nil && len(args) > 1 {
				return usageErrorf("%w; put the expression in quotes, as in: heddle schedule next '30 2 * * *'", err)
			} else if err != nil {
				return usageErrorf("%w", err)
			}
			clock, err := cron.Zone(zone)
			if err != nil {
				return usageErrorf("--zone: %w", err)
			}
			if times < 1 || times > 1000 {
				return usageErrorf("--rows: %d is not between 1 and 1000", times)
			}
			answer := &heddlev1.ScheduleServicePreviewResponse{Words: spec.Words()}
			if text := cron.Warning(strings.Join(args, " ")); text != "" {
				answer.Warnings = []string{"cron: " + text}
				p.warnAbout("cron", text)
			}
			for at := p.now; len(answer.Next) < int(times); {
				at = spec.Next(clock, p.now, at)
				if at.IsZero() {
					break
				}
				answer.Next = append(answer.Next, &heddlev1.NextTime{At: timestamppb.New(at), Moved: spec.Moved(clock, at)})
			}
			return p.printNext(answer, zone)
		},
	}
	cmd.Flags().StringVar(&zone, "zone", "", "time `zone` such as Europe/Berlin; default: UTC")
	addRowsFlag(cmd, &times, 10)
	return cmd
}

func (p *program) printNext(answer *heddlev1.ScheduleServicePreviewResponse, zone string) error {
	switch {
	case p.quiet:
		for _, n := range answer.GetNext() {
			if err := p.out.Line("%s", utcText(n.GetAt())); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(answer)
	case p.format == output.CSV:
		var rows [][]string
		for _, n := range answer.GetNext() {
			rows = append(rows, []string{utcText(n.GetAt()), yesOrEmpty(n.GetMoved())})
		}
		return p.out.CSV([]string{"at", "moved"}, rows)
	}
	if err := p.out.Line("%s", answer.GetWords()); err != nil {
		return err
	}
	return p.showNext(answer.GetNext(), zone, true)
}

// withZone adds the time zone to the words for a cron expression.
func withZone(words, zone string) string { return words + " in " + cmp.Or(zone, "UTC") }

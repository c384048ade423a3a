package main

import (
	"cmp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/cron"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) scheduleNext() *cobra.Command {
	var zone string
	var times int32
	cmd := &cobra.Command{
		Use:   "next CRON",
		Short: "when an expression fires; needs no engine",
		Example: `heddle schedule next '30 2 * * 1-5' --zone Europe/Berlin
heddle schedule next @daily -n 3`,
		Annotations: withRows,
		Args:        cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return takes("CRON")(cmd, args)
			}
			spec, err := cron.Parse(strings.Join(args, " "))
			if err != nil && len(args) > 1 {
				return usage("%w; put the expression in quotes, as in: heddle schedule next '30 2 * * *'", err)
			} else if err != nil {
				return usage("%w", err)
			}
			clock, err := cron.Zone(zone)
			if err != nil {
				return usage("--zone: %w", err)
			}
			if times < 1 || times > 1000 {
				return usage("--rows: %d is not between 1 and 1000", times)
			}
			answer := &heddlev1.ScheduleServicePreviewResponse{Words: spec.Words()}
			if text := cron.Warning(strings.Join(args, " ")); text != "" {
				answer.Warnings = []string{"cron: " + text}
				p.warnOf("cron", text)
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
	rowsFlag(cmd, &times, 10)
	return cmd
}

func (p *program) printNext(answer *heddlev1.ScheduleServicePreviewResponse, zone string) error {
	switch {
	case p.quiet:
		for _, n := range answer.GetNext() {
			if err := p.out.Line("%s", utc(n.GetAt())); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(answer)
	case p.format == output.CSV:
		var rows [][]string
		for _, n := range answer.GetNext() {
			rows = append(rows, []string{utc(n.GetAt()), yes(n.GetMoved())})
		}
		return p.out.CSV([]string{"at", "moved"}, rows)
	}
	if err := p.out.Line("%s", answer.GetWords()); err != nil {
		return err
	}
	return p.showNext(answer.GetNext(), zone, true)
}

// moment reads the time of a flag; nil if it is empty.
func (p *program) moment(flag, text string, read func(string, time.Time) (time.Time, error)) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	at, err := read(text, p.now)
	if err != nil {
		return nil, usage("--%s: %w", flag, err)
	}
	return timestamppb.New(at), nil
}

// warnOfTime warns if a flag that expects a time to come may have got another one than was meant. ifPast is what
// follows from a time that has passed. If it is empty, such a time is in order.
func (p *program) warnOfTime(flag, text, ifPast string) {
	at, err := when.Future(text, p.now)
	if surprise := when.Surprise(text, p.now); surprise != "" {
		p.tell("warning: --%s: %s", flag, surprise)
	} else if err == nil && ifPast != "" && when.HasPassed(at, p.now) {
		p.tell("warning: --%s: %s has passed, so %s", flag, when.Show(at, p.now), ifPast)
	}
}

// inZone says in which zone an expression is read.
func inZone(words, zone string) string { return words + " in " + cmp.Or(zone, "UTC") }

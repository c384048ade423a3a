package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/cron"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) scheduleShowCommand() *cobra.Command {
	return p.withSchedule(&cobra.Command{
		Use:        "show NAME",
		Short:      "show a schedule's settings, last outcome and next occurrences",
		Example:    "heddle schedule show close-books",
		SuggestFor: []string{"describe", "inspect"},
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		res, err := e.Schedules.Get(ctx, connect.NewRequest(&heddlev1.ScheduleServiceGetRequest{Name: name}))
		if err != nil {
			return err
		}
		switch {
		case p.quiet:
			return p.out.Line("%s", name)
		case p.format == output.JSON:
			return p.out.Message(res.Msg)
		}
		return p.showSchedule(res.Msg.GetSchedule())
	})
}

func (p *program) showSchedule(v *heddlev1.ScheduleView) error {
	s := v.GetSchedule()
	var within, jitter, waiting, onCreate string
	if s.GetRunOnCreate() {
		onCreate = "yes"
	}
	if s.GetStartWithin() != nil {
		within = when.Span(s.GetStartWithin().AsDuration())
	}
	if s.GetJitter() != nil {
		jitter = "up to " + when.Span(s.GetJitter().AsDuration())
	}
	if v.GetWaiting() > 0 {
		waiting = fmt.Sprint(v.GetWaiting())
	}
	backfill := ""
	if v.GetBackfillLeft() > 0 {
		backfill = fmt.Sprintf("%d left, from %s to %s", v.GetBackfillLeft(), p.timeText(v.GetBackfillNext()), p.timeText(v.GetBackfillLast()))
	}
	overlap := enumWord(s.GetOverlap(), "OVERLAP_", "queue")
	if overlap == "queue" {
		overlap += fmt.Sprintf(", at most %d", max(s.GetQueueMax(), 1))
		if s.GetQueueMax() == 0 && s.GetMissed() == heddlev1.Missed_MISSED_ALL {
			overlap += " plus missed occurrences"
		}
	}
	fields := [][2]string{
		{"schedule", s.GetName()},
		{"owner", v.GetOwner()},
		{"paused", p.pauseText(v)},
		{"last", p.lastFireText(v)},
		{"blocked", v.GetBlocked()},
		{"fires", v.GetWords()},
		{"cron", s.GetCron()},
		{"zone", cmp.Or(s.GetZone(), "UTC")},
		{"overlap", overlap},
		{"missed", enumWord(s.GetMissed(), "MISSED_", "once")},
		{"jitter", jitter},
		{"start within", within},
		{"run on create", onCreate},
		{"start", p.timeText(s.GetStart())},
		{"end", p.timeText(s.GetEnd())},
		{"work", workText(s.GetWork())},
		{"changed", p.timeText(v.GetChangedAt())},
		{"running", strings.Join(v.GetRunning(), ", ")},
		{"waiting", waiting},
		{"backfill", backfill},
	}
	for _, text := range v.GetWarnings() {
		fields = append(fields, [2]string{"warning", text})
	}
	if err := p.out.Fields(fields); err != nil {
		return err
	}
	if v.GetPausedAt() != nil || len(v.GetNext()) == 0 {
		return nil
	}
	return p.showNext(v.GetNext(), s.GetZone(), true)
}

// pauseText says since when a schedule is paused, by whom and why.
func (p *program) pauseText(v *heddlev1.ScheduleView) string {
	text := p.timeText(v.GetPausedAt())
	if by := v.GetPausedBy(); by != "" {
		text += ", by " + by
	}
	if note := v.GetPauseNote(); note != "" {
		text += ": " + note
	}
	return text
}

// lastFireText says what became of the newest time.
func (p *program) lastFireText(v *heddlev1.ScheduleView) string {
	f := lastFire(v)
	if f == nil {
		return ""
	}
	text := cmp.Or(shownOutcome(f), fateText(f)) + ", " + p.timeText(f.GetAt())
	if why := p.fireDetails(f, p.now); why != "" {
		text += ": " + why
	}
	return text
}

// showNext prints times to come, in their own zone.
func (p *program) showNext(next []*heddlev1.NextTime, zoneName string, below bool) error {
	zone, now := p.nowInZone(zoneName)
	g := output.Grid{Columns: []output.Column{{Title: "next in " + zone}, {Title: ""}}}
	for _, n := range next {
		note := when.Ago(n.GetAt().AsTime(), now)
		if n.GetMoved() {
			note += "; moved, because a clock change skips the usual time"
		}
		g.Rows = append(g.Rows, []string{when.Show(n.GetAt().AsTime(), now), note})
	}
	if below {
		return p.printBelow(g)
	}
	return p.out.Grid(g)
}

// nowInZone returns the name of a zone and the current time there. For an unknown zone, it uses the local one.
func (p *program) nowInZone(name string) (zone string, now time.Time) {
	z, err := cron.Zone(name)
	if err != nil {
		return "local time", p.now
	}
	return z.String(), p.now.In(z)
}

// enumWord returns the word of an enum.
func enumWord(value fmt.Stringer, prefix, ifUnspecified string) string {
	word := strings.ToLower(strings.TrimPrefix(value.String(), prefix))
	if word == "unspecified" {
		return ifUnspecified
	}
	return word
}

func workText(s *heddlev1.Submission) string {
	switch {
	case s.GetJob() != nil:
		return strings.TrimSpace("job " + s.GetJob().GetKind() + " " + payloadText(s.GetJob().GetArgsJson(), s.GetJob().GetArgs()))
	case s.GetFlow() != nil:
		return strings.TrimSpace("flow " + s.GetFlow().GetKind() + " " + payloadText(s.GetFlow().GetArgsJson(), s.GetFlow().GetArgs()))
	case s.GetGraph() != nil:
		return strings.TrimSpace(fmt.Sprintf("workflow %s of %d nodes", s.GetName(), len(s.GetGraph().GetNodes())))
	}
	return ""
}

func (p *program) scheduleRunsCommand() *cobra.Command {
	var (
		maxRows  int32
		fates    []string
		from, to string
	)
	cmd := p.withSchedule(&cobra.Command{
		Use:         "runs NAME",
		Short:       "list a schedule's past occurrences and their status",
		Example:     "heddle schedule runs close-books -n 10\nheddle schedule runs close-books --state failed,missed --from 7d",
		SuggestFor:  []string{"history", "log", "logs"},
		Annotations: allowsCSV,
	}, func(ctx context.Context, e *dial.Engine, name string) error {
		req := &heddlev1.ScheduleServiceRunsRequest{Name: name}
		for _, word := range fates {
			fate := heddlev1.Fate(heddlev1.Fate_value["FATE_"+strings.ToUpper(word)])
			if fate == heddlev1.Fate_FATE_UNSPECIFIED {
				return usageErrorf("--state: %q is not started, waiting, skipped, joined, missed or failed", word)
			}
			req.Fates = append(req.Fates, fate)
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
		all, nextPageToken, err := readPages(maxRows, func(size int32, token string) ([]*heddlev1.Fire, string, error) {
			req.PageSize, req.PageToken = size, token
			res, err := e.Schedules.Runs(ctx, connect.NewRequest(req))
			if err != nil {
				return nil, "", err
			}
			return res.Msg.GetFires(), res.Msg.GetNextPageToken(), nil
		})
		if err != nil {
			return err
		}
		zone := ""
		if p.format == output.Table && !p.quiet {
			res, err := e.Schedules.Get(ctx, connect.NewRequest(&heddlev1.ScheduleServiceGetRequest{Name: name}))
			if err != nil {
				return err
			}
			zone = res.Msg.GetSchedule().GetSchedule().GetZone()
		}
		p.sayIfMoreRows(len(all), nextPageToken)
		return p.printFires(all, nextPageToken, zone)
	})
	cmd.Flags().StringSliceVarP(&fates, "state", "s", nil, "show only these `statuses`: started, waiting, skipped, joined, missed, failed")
	cmd.Flags().StringVar(&from, "from", "", "show only occurrences since this `time`, such as 2026-12-18, 14:00 or 3d")
	cmd.Flags().StringVar(&to, "to", "", "show only occurrences before this `time`")
	addRowsFlag(cmd, &maxRows, 50)
	completeFlag(cmd, "state", cobra.FixedCompletions([]cobra.Completion{"started", "waiting", "skipped", "joined", "missed", "failed"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func (p *program) printFires(all []*heddlev1.Fire, nextPageToken, zoneName string) error {
	switch {
	case p.quiet:
		for _, f := range all {
			if f.GetWorkflowId() == "" {
				continue
			}
			if err := p.out.Line("%s", f.GetWorkflowId()); err != nil {
				return err
			}
		}
		return nil
	case p.format == output.JSON:
		return p.out.Message(&heddlev1.ScheduleServiceRunsResponse{Fires: all, NextPageToken: nextPageToken})
	case p.format == output.CSV:
		var rows [][]string
		for _, f := range all {
			rows = append(rows, []string{utcText(f.GetAt()), fateText(f), f.GetWorkflowId(), utcText(f.GetDecidedAt()), fmt.Sprint(max(f.GetTimes(), 1)), utcText(f.GetSince()), f.GetReason(), outcomeText(f)})
		}
		return p.out.CSV([]string{"at", "fate", "run", "decided", "times", "since", "reason", "outcome"}, rows)
	}
	zone, now := p.nowInZone(zoneName)
	g := output.Grid{Columns: []output.Column{{Title: zone}, {Title: "fate"}, {Title: "outcome"}, {Title: "why", Cut: true}}}
	for _, f := range all {
		g.Rows = append(g.Rows, []string{when.Show(f.GetAt().AsTime(), now), fateText(f), shownOutcome(f), p.fireDetails(f, now)})
	}
	return p.out.Grid(g)
}

// fireDetails says which run a time has started and how late, or why it has started none.
func (p *program) fireDetails(f *heddlev1.Fire, now time.Time) string {
	run := p.shortID(f.GetWorkflowId())
	parts := []string{}
	add := func(part string) {
		if part != "" {
			parts = append(parts, part)
		}
	}
	if f.GetFate() == heddlev1.Fate_FATE_STARTED {
		add(run)
		run = ""
		if late := f.GetDecidedAt().AsTime().Sub(f.GetAt().AsTime()); late >= time.Second && !f.GetTriggered() && !f.GetBackfilled() {
			add(when.Span(late.Truncate(time.Second)) + " late")
		}
	}
	if f.GetOutOfDate() {
		add("has out-of-date results")
	}
	if f.GetTriggered() {
		add("triggered")
	}
	if f.GetBackfilled() {
		add("by a backfill")
	}
	add(f.GetReason())
	cause, _, _ := strings.Cut(f.GetError(), "\n")
	add(cause)
	add(run) // for a skipped time, this is the run that was in the way
	if f.GetTimes() > 1 {
		add(fmt.Sprintf("%s times since %s", english.Number(f.GetTimes()), when.Show(f.GetSince().AsTime(), now)))
	}
	return strings.Join(parts, ", ")
}

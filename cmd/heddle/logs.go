package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const (
	// followWait is how long one call waits for new lines, and reconnectEvery the pause after
	// one that got no answer.
	followWait     = 20 * time.Second
	reconnectEvery = time.Second
)

func (p *program) logs() *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use:   "logs ID",
		Short: "what its handlers logged; -f follows",
		Long: `Prints what the handlers of a job logged, in all its attempts. For a batch or workflow, it prints the logs of all jobs.
With --follow, it waits for new lines, also of jobs that have not started, until all have ended.`,
		Example: `heddle logs 01a28863-1f0e/emails/letter
heddle logs -f 01a28863-1f0e
heddle logs 01a28863-1f0e/412 -o json`,
		SuggestFor:        []string{"log", "tail"},
		Annotations:       withRows,
		Args:              takes("ID"),
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			if p.quiet {
				return usage("heddle logs prints no ids; leave out --quiet")
			}
			e, err := p.open()
			if err != nil {
				return err
			}
			n, err := p.lookUp(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			return p.printLogs(cmd.Context(), e, n, follow)
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "wait for new lines until all jobs have ended")
	return cmd
}

func (p *program) printLogs(ctx context.Context, e *dial.Engine, n node, follow bool) error {
	req := &heddlev1.ProgressServiceLogsRequest{WorkflowId: n.workflow, Node: max(n.number, 0)}
	if follow {
		req.Wait = durationpb.New(followWait)
	}
	printer := logPrinter{p: p, follow: follow, one: n.number > 0, last: make(map[uint64]int64)}
	for first := true; ; first = false {
		res, err := e.Progress.Logs(ctx, connect.NewRequest(req))
		if follow && !first && dial.NoAnswer(err) && ctx.Err() == nil {
			if !printer.lost {
				fmt.Fprintln(p.err, "the engine does not answer; trying again")
			}
			printer.lost = true
			select {
			case <-time.After(reconnectEvery):
			case <-ctx.Done():
			}
			continue
		}
		if err != nil {
			return err
		}
		printer.lost = false
		if err := printer.print(res.Msg.GetLines()); err != nil {
			return err
		}
		req.After = res.Msg.GetNext()
		if res.Msg.GetEnded() || !follow && !res.Msg.GetMore() {
			return printer.end(ctx, e, res.Msg)
		}
	}
}

// logPrinter prints log lines as they come.
type logPrinter struct {
	p      *program
	follow bool
	one    bool // only one job can have lines
	lost   bool // the connection
	some   bool // lines were printed
	lease  uint64
	last   map[uint64]int64    // number of the last line of each attempt
	all    []*heddlev1.LogLine // for one JSON document
}

func (l *logPrinter) print(lines []*heddlev1.LogLine) error {
	switch l.p.format {
	case output.JSON:
		return l.json(lines)
	case output.CSV:
		return l.csv(lines)
	}
	for _, line := range lines {
		if err := l.line(line); err != nil {
			return err
		}
	}
	return nil
}

// line prints one for people, below a heading if it is of another attempt than the one before.
func (l *logPrinter) line(line *heddlev1.LogLine) error {
	out := l.p.out
	if line.GetLease() != l.lease && (l.some || !l.one || line.GetAttempt() > 1) {
		if err := out.Line("==> job %d, attempt %d <==", line.GetNode(), line.GetAttempt()); err != nil {
			return err
		}
	}
	if dropped := line.GetNumber() - l.last[line.GetLease()] - 1; dropped > 0 {
		fmt.Fprintf(l.p.err, "%s lines were not kept\n", when.Number(dropped))
	}
	l.some, l.lease, l.last[line.GetLease()] = true, line.GetLease(), line.GetNumber()
	at := line.GetAt().AsTime().In(l.p.now.Location())
	layout := time.TimeOnly
	if at.Format(time.DateOnly) != l.p.now.Format(time.DateOnly) {
		layout = time.DateTime
	}
	begin := fmt.Sprintf("%s  %-5s  ", at.Format(layout), line.GetLevel())
	for text := range strings.SplitSeq(strings.TrimRight(line.GetText(), "\r\n"), "\n") {
		if err := out.Line("%s%s", begin, text); err != nil {
			return err
		}
		begin = strings.Repeat(" ", len(begin))
	}
	return nil
}

func (l *logPrinter) json(lines []*heddlev1.LogLine) error {
	if !l.follow {
		l.all = append(l.all, lines...)
		return nil
	}
	for _, line := range lines {
		text, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(line)
		if err != nil {
			return err
		}
		if _, err := l.p.out.Write(append(text, '\n')); err != nil {
			return err
		}
	}
	return nil
}

func (l *logPrinter) csv(lines []*heddlev1.LogLine) error {
	w := output.NewCSVWriter(l.p.out)
	if !l.some {
		_ = w.Write([]string{"time", "job", "attempt", "number", "level", "text"}) // Flush tells
	}
	l.some = true
	for _, line := range lines {
		_ = w.Write([]string{
			line.GetAt().AsTime().Format(time.RFC3339Nano), strconv.Itoa(int(line.GetNode())), strconv.Itoa(int(line.GetAttempt())),
			strconv.FormatInt(line.GetNumber(), 10), line.GetLevel(), line.GetText(),
		})
	}
	return w.Flush()
}

// end prints what belongs behind the last line.
func (l *logPrinter) end(ctx context.Context, e *dial.Engine, last *heddlev1.ProgressServiceLogsResponse) error {
	switch {
	case l.p.format == output.JSON && !l.follow:
		last.Lines = l.all
		return l.p.out.Message(last)
	case l.p.format != output.Table || l.some:
		return nil
	}
	if me, err := e.Access.WhoAmI(ctx, connect.NewRequest(&heddlev1.AccessServiceWhoAmIRequest{})); err == nil && me.Msg.GetPayloadsHidden() {
		return fmt.Errorf("you are not allowed to see what jobs log; use a token with the role operator")
	}
	fmt.Fprintln(l.p.err, "nothing was logged")
	return nil
}

// progress says how far a node is; empty if no job has told.
func (p *program) progress(ctx context.Context, e *dial.Engine, workflow string, number int32) string {
	res, err := e.Progress.Get(ctx, connect.NewRequest(&heddlev1.ProgressServiceGetRequest{WorkflowId: workflow, Node: max(number, 0)}))
	if err != nil || res.Msg.GetProgress() == nil {
		return "" // an engine of an earlier release does not know
	}
	is := res.Msg.GetProgress()
	text := when.Number(is.GetDone())
	if is.GetTotal() > 0 {
		text += " of " + when.Number(is.GetTotal())
	}
	return strings.TrimSpace(text + " " + is.GetNote())
}

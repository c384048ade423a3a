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
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

const (
	// logPollTimeout is how long one call waits for new lines, and reconnectInterval the pause after
	// one that got no answer.
	logPollTimeout    = 20 * time.Second
	reconnectInterval = time.Second
)

func (p *program) logsCommand() *cobra.Command {
	var follow bool
	cmd := &cobra.Command{
		Use:   "logs ID",
		Short: "print or follow the logs of jobs",
		Long: `Prints the logs of all attempts of a job. For a batch or workflow, prints the logs of all its jobs.
With --follow, keeps printing new lines until all jobs have finished, including jobs that have not
started yet.`,
		Example: `heddle logs 01a28863-1f0e/emails/welcome
heddle logs -f 01a28863-1f0e
heddle logs 01a28863-1f0e/412 -o json`,
		SuggestFor:        []string{"log", "tail"},
		Annotations:       allowsCSV,
		Args:              namedArgs("ID"),
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			if p.quiet {
				return usageErrorf("heddle logs prints no IDs; omit --quiet")
			}
			e, err := p.openEngine()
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
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "wait for new lines until all jobs have finished")
	return cmd
}

func (p *program) printLogs(ctx context.Context, e *dial.Engine, n node, follow bool) error {
	req := &heddlev1.ProgressServiceLogsRequest{WorkflowId: n.workflow, Node: n.numberOrRoot()}
	if follow {
		req.Wait = durationpb.New(logPollTimeout)
	}
	printer := logPrinter{p: p, follow: follow, isOneJob: n.number > 0, lastNumberByLease: make(map[uint64]int64)}
	for first := true; ; first = false {
		res, err := e.Progress.Logs(ctx, connect.NewRequest(req))
		if follow && !first && dial.NoAnswer(err) && ctx.Err() == nil {
			if !printer.isDisconnected {
				fmt.Fprintln(p.stderr, "the engine is not responding; trying again")
			}
			printer.isDisconnected = true
			select {
			case <-time.After(reconnectInterval):
			case <-ctx.Done():
			}
			continue
		}
		if err != nil {
			return err
		}
		printer.isDisconnected = false
		if err := printer.print(res.Msg.GetLines()); err != nil {
			return err
		}
		req.After = res.Msg.GetNext()
		if res.Msg.GetEnded() || !follow && !res.Msg.GetMore() {
			return printer.finish(ctx, e, res.Msg)
		}
	}
}

// logPrinter prints log lines as they come.
type logPrinter struct {
	p                 *program
	follow            bool
	isOneJob          bool // the id names a job or a batch, so the first attempt needs no heading
	isDisconnected    bool
	hasPrinted        bool
	lastLease         uint64
	lastNumberByLease map[uint64]int64    // number of the last line of each attempt
	collected         []*heddlev1.LogLine // the lines for --output json without --follow, which prints one document
}

func (l *logPrinter) print(lines []*heddlev1.LogLine) error {
	switch l.p.format {
	case output.JSON:
		return l.printJSON(lines)
	case output.CSV:
		return l.printCSV(lines)
	}
	for _, line := range lines {
		if err := l.printLine(line); err != nil {
			return err
		}
	}
	return nil
}

// printLine prints a line for people, below a heading if it belongs to another attempt than the line before.
func (l *logPrinter) printLine(line *heddlev1.LogLine) error {
	out := l.p.out
	if line.GetLease() != l.lastLease && (l.hasPrinted || !l.isOneJob || line.GetAttempt() > 1) {
		if err := out.Line("==> job %d, attempt %d <==", line.GetNode(), line.GetAttempt()); err != nil {
			return err
		}
	}
	if dropped := line.GetNumber() - l.lastNumberByLease[line.GetLease()] - 1; dropped > 0 {
		fmt.Fprintf(l.p.stderr, "%s lines were not kept\n", english.Number(dropped))
	}
	l.hasPrinted = true
	l.lastLease = line.GetLease()
	l.lastNumberByLease[line.GetLease()] = line.GetNumber()
	at := line.GetAt().AsTime().In(l.p.now.Location())
	layout := time.TimeOnly
	if at.Format(time.DateOnly) != l.p.now.Format(time.DateOnly) {
		layout = time.DateTime
	}
	prefix := fmt.Sprintf("%s  %-5s  ", at.Format(layout), line.GetLevel())
	for text := range strings.SplitSeq(strings.TrimRight(line.GetText(), "\r\n"), "\n") {
		if err := out.Line("%s%s", prefix, text); err != nil {
			return err
		}
		prefix = strings.Repeat(" ", len(prefix))
	}
	return nil
}

func (l *logPrinter) printJSON(lines []*heddlev1.LogLine) error {
	if !l.follow {
		l.collected = append(l.collected, lines...)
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

func (l *logPrinter) printCSV(lines []*heddlev1.LogLine) error {
	w := output.NewCSVWriter(l.p.out)
	if !l.hasPrinted {
		_ = w.Write([]string{"time", "job", "attempt", "number", "level", "text"}) // Flush returns the error
	}
	l.hasPrinted = true
	for _, line := range lines {
		_ = w.Write([]string{
			line.GetAt().AsTime().Format(time.RFC3339Nano), strconv.Itoa(int(line.GetNode())), strconv.Itoa(int(line.GetAttempt())),
			strconv.FormatInt(line.GetNumber(), 10), line.GetLevel(), line.GetText(),
		})
	}
	return w.Flush()
}

// finish prints the JSON document, or says why there were no lines.
func (l *logPrinter) finish(ctx context.Context, e *dial.Engine, last *heddlev1.ProgressServiceLogsResponse) error {
	switch {
	case l.p.format == output.JSON && !l.follow:
		last.Lines = l.collected
		return l.p.out.Message(last)
	case l.p.format != output.Table || l.hasPrinted:
		return nil
	}
	if me, err := e.Access.WhoAmI(ctx, connect.NewRequest(&heddlev1.AccessServiceWhoAmIRequest{})); err == nil && me.Msg.GetPayloadsHidden() {
		return fmt.Errorf("you are not allowed to read job logs; use a token with the role operator")
	}
	fmt.Fprintln(l.p.stderr, "nothing was logged")
	return nil
}

// reportedProgress returns the progress that the jobs of a node have reported, or an empty text.
func (p *program) reportedProgress(ctx context.Context, e *dial.Engine, workflow string, number int32) string {
	res, err := e.Progress.Get(ctx, connect.NewRequest(&heddlev1.ProgressServiceGetRequest{WorkflowId: workflow, Node: max(number, 0)}))
	if err != nil || res.Msg.GetProgress() == nil {
		return ""
	}
	progress := res.Msg.GetProgress()
	text := english.Number(progress.GetDone())
	if progress.GetTotal() > 0 {
		text += " of " + english.Number(progress.GetTotal())
	}
	return strings.TrimSpace(text + " " + progress.GetNote())
}

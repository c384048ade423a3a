package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func (p *program) submitCommand() *cobra.Command {
	job := &heddlev1.JobSpec{Options: &heddlev1.JobOptions{Retry: &heddlev1.RetryPolicy{}}}
	sub := &heddlev1.Submission{Work: &heddlev1.Submission_Job{Job: job}}
	var wait bool
	var like, atText string
	var after []string
	var options followOptions
	cmd := p.withEngine(&cobra.Command{
		Use:   "submit KIND [KEY=VALUE]",
		Short: "submit one job; --wait prints its result",
		Long: `Submits one job. KEY=VALUE sets a string argument, and KEY:=VALUE sets a JSON argument. To read all
arguments as JSON from standard input, pass "-" instead.

With --like, omit KIND. The new job copies the kind, arguments and options of an existing job,
except for those that you override.

With --after, the job starts when another run succeeds. If that run does not succeed, the job is
skipped.`,
		Example: `heddle submit http url=https://example.com --wait
heddle submit smtp to=ada@example.com subject=Hello text=Hello --at 2h
heddle submit resize width:=800 --queue images --unique photo-7 -q`,
		SuggestFor: []string{"enqueue", "add", "create"},
		Args: func(cmd *cobra.Command, args []string) error {
			if like != "" {
				return nil
			}
			return namedArgs("KIND")(cmd, args[:min(len(args), 1)])
		},
		ValidArgsFunction: p.completeKinds(),
	}, func(ctx context.Context, e *dial.Engine, args []string) error {
		if options.timeout > 0 && !wait {
			return usageErrorf("--timeout needs --wait")
		}
		var err error
		if like != "" {
			err = copyJob(ctx, e, like, sub, args)
		} else {
			err = p.setKindAndArgs(job, args)
		}
		if err != nil {
			return err
		}
		if err := makeWaitForRuns(ctx, e, sub, after); err != nil {
			return err
		}
		p.warnOfTime("at", atText, "the job may start immediately")
		res, err := p.submitOne(ctx, e, sub)
		if err != nil {
			return err
		}
		if wait {
			return p.awaitResult(ctx, e, res.GetResults()[0], options)
		}
		return p.printSubmitted(ctx, e, res)
	})
	flags := cmd.Flags()
	flags.BoolVar(&wait, "wait", false, "wait for the job to finish, and print its result")
	addTimeoutFlag(cmd, &options.timeout)
	flags.Func("at", "earliest `time` to start, such as 14:00, 2026-12-18 or 2h", func(text string) error {
		at, err := when.Future(text, p.now)
		job.RunAt = timestamppb.New(at)
		atText = text
		return err
	})
	flags.StringArrayVar(&after, "after", nil, "start once the run or job with this `id` or unique key has succeeded; can be repeated")
	flags.StringVar(&like, "like", "", "submit a copy of the job with this `id`")
	flags.StringVar(&job.Queue, "queue", "", "`name` of the queue; default: the job kind's queue, or \"default\"")
	flags.Int32Var(&job.Priority, "priority", 0, "priority from 1 (highest) to 4; default: the job kind's priority, or 2")
	flags.Int32Var(&job.Options.Retry.Attempts, "attempts", 0, "maximum number of attempts; default: the job kind's setting, or 10")
	flags.StringVar(&sub.Unique, "unique", "", "unique `key`; if an unfinished job has the same key, that job is used and no new job is submitted")
	flags.StringVar(&job.Key, "key", "", "fairness key, such as the `customer` that the job is for; workers are shared fairly among keys")
	flags.StringVar(&job.Tenant, "tenant", "", "the `tenant` that the job and its fairness key (--key) belong to")
	flags.StringSliceVar(&job.Uses, "uses", nil, "`resources` whose rate and concurrency limits apply to the job, such as smtp/gmail.com")
	flags.StringSliceVar(&job.Options.Tags, "tag", nil, "`tags` by which you can find the job")
	completeFlag(cmd, "queue", func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return p.completeQueues()(cmd, nil, prefix)
	})
	return cmd
}

// setKindAndArgs sets the kind and the arguments.
func (p *program) setKindAndArgs(job *heddlev1.JobSpec, args []string) (err error) {
	job.Kind = args[0]
	switch {
	case strings.Contains(job.GetKind(), "="):
		return usageErrorf("%q is not a job kind; name the kind first, as in: heddle submit http url=https://example.com", job.GetKind())
	case strings.HasSuffix(job.GetKind(), ".yaml") || strings.HasSuffix(job.GetKind(), ".yml") || strings.HasSuffix(job.GetKind(), ".json"):
		return usageErrorf("%q is not a job kind; to submit a workflow file, use: %s", job.GetKind(), p.commandLine("run", job.GetKind()))
	case len(args) == 2 && args[1] == "-":
		text, err := p.readFileOrStdin("-")
		job.ArgsJson = strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
		if err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(job.GetArgsJson()), new(json.RawMessage)); err != nil {
			return usageErrorf("standard input is not JSON: %w", err)
		}
	default:
		job.ArgsJson, err = pairsToJSON(args[1:])
		if err != nil {
			return usageError{err}
		}
	}
	if proto.Size(job.GetOptions().GetRetry()) == 0 {
		job.Options.Retry = nil
	}
	return nil
}

// submitOne returns an answer with one result, or why the submission was refused.
func (p *program) submitOne(ctx context.Context, e *dial.Engine, sub *heddlev1.Submission) (*heddlev1.SubmitResponse, error) {
	sub.Id = newID()
	res, err := callWithID(ctx, p, func(repeat bool) (*connect.Response[heddlev1.SubmitResponse], error) {
		sub.Repeat = repeat
		return e.Workflows.Submit(ctx, connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{sub}}))
	})
	if err != nil {
		return nil, err
	}
	results := res.Msg.GetResults()
	if len(results) != 1 {
		return nil, fmt.Errorf("the engine returned %d results for one job", len(results))
	} else if results[0].GetCode() != "" {
		return nil, fmt.Errorf("the job was refused: %s", results[0].GetMessage())
	}
	return res.Msg, nil
}

func joinedText(r *heddlev1.SubmitResult) string {
	return fmt.Sprintf("already holds the unique key %q; nothing new was submitted", r.GetUnique())
}

// printSubmitted prints the id of a job, and says if something keeps it from running.
func (p *program) printSubmitted(ctx context.Context, e *dial.Engine, res *heddlev1.SubmitResponse) error {
	r := res.GetResults()[0]
	text := "was submitted"
	if r.GetSubmitted() == "joined" {
		text = joinedText(r)
	}
	if err := p.printResult(res, r.GetId(), "%s %s", p.shortID(r.GetId()), text); err != nil {
		return err
	}
	sayIfCaught(ctx, e, r.GetId(), p.progressLine())
	if why, err := e.Jobs.Explain(ctx, connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: r.GetId()})); err == nil {
		for _, reason := range why.Msg.GetReasons() {
			if isNoteworthy(reason) {
				p.say(reason.GetText())
			}
		}
	}
	return nil
}

// awaitResult follows a job, and prints its result.
func (p *program) awaitResult(ctx context.Context, e *dial.Engine, r *heddlev1.SubmitResult, options followOptions) error {
	if r.GetSubmitted() == "joined" {
		p.say(p.shortID(r.GetId()) + " " + joinedText(r))
	}
	s, err := p.follow(ctx, e, node{r.GetId(), wholeRun}, options)
	if err != nil {
		return err
	}
	if p.errorUnlessSucceeded(s) == nil {
		p.say(p.endText(s))
	}
	switch {
	case p.quiet:
		err = p.out.Line("%s", s.node)
	case p.format == output.JSON:
		err = p.showJob(ctx, e, s.node.String(), s.workflow)
	case s.result != "" && p.out.Width > 0:
		err = p.out.Line("%s", s.result)
	case s.result != "":
		_, err = fmt.Fprintln(p.out, s.result)
	}
	if err != nil {
		return err
	}
	return p.errorUnlessSucceeded(s)
}

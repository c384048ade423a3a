package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/cli/dial"
	"github.com/heddle-io/heddle/internal/cli/output"
	"github.com/heddle-io/heddle/internal/cli/search"
	"github.com/heddle-io/heddle/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// change is one run of a command that changes work, which is named by ids or by search words.
type change struct {
	p     *program
	e     *dial.Engine
	words []string

	action     heddlev1.Action
	verb, past string           // such as "retry" and "retried"
	applies    []heddlev1.State // the states of the jobs that it can change
	usual      []heddlev1.State // those that it changes without --state; if nil, all of them
	// direct changes what an id names with one call, and returns the answer and a sentence about it.
	direct func(ctx context.Context, s sight) (proto.Message, string, error)
	// onlyJobs is set if direct cannot change a batch or a workflow. Their ids then stand for their jobs.
	onlyJobs bool
	// instead may do all of the work for arguments that plan does not understand. It reports whether it has.
	instead func(ctx context.Context, args []string) (bool, error)
	// name is that of the command, and noun is what it changes. If empty, they are the verb and "job".
	name, noun string
	// review may change the plan before anybody is asked.
	review func(ctx context.Context, pl *plan) error
	// after is called when everything has been changed.
	after func(ctx context.Context, pl *plan) error

	all, yes, dryRun  bool
	states            []heddlev1.State
	note              string
	downstream, force bool
	tryFirst          int32
}

// plan is what a change is about to do.
type plan struct {
	named      []sight                       // what the ids name; nil for search words
	selections []*heddlev1.Selection         // the jobs
	owners     map[*heddlev1.Selection]int32 // the node that the id of each names
	many       bool                          // operations change the selections; otherwise, each id is changed directly
	asks       bool
	warnings   []string
	counted    *heddlev1.OperationServiceCountResponse // nil until count has asked the engine
}

// command adds the flags and the help that all changes have.
func (c *change) command(cmd *cobra.Command) *cobra.Command {
	c.name = cmp.Or(c.name, c.verb)
	cmd.Use, cmd.ValidArgsFunction = c.name+" ID|WORDS", c.p.completeWords()
	cmd.Long += "\n\nA unique key can take the place of an id.\nWith search words, it counts the jobs and asks first. \"-\" reads ids from standard input, one per line.\n" + wordsHelp
	stateFlag(cmd, &c.states)
	flags := cmd.Flags()
	flags.BoolVar(&c.all, "all", false, "every job to which this applies; needed if there are no ids or words")
	flags.BoolVarP(&c.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&c.dryRun, "dry-run", false, "only count the jobs")
	if c.action != heddlev1.Action_ACTION_DELETE && c.action != heddlev1.Action_ACTION_RUN_NOW {
		flags.StringVar(&c.note, "note", "", "`why`, for the record")
	}
	var unique bool
	uniqueFlag(cmd, &unique)
	return c.p.calls(cmd, func(ctx context.Context, e *dial.Engine, args []string) error {
		args, err := c.p.targets(ctx, e, args, unique)
		if err != nil {
			return err
		}
		c.e, c.words = e, args
		return c.run(ctx, args)
	})
}

func (c *change) run(ctx context.Context, args []string) error {
	if c.instead != nil {
		if done, err := c.instead(ctx, args); done || err != nil {
			return err
		}
	}
	pl, err := c.plan(ctx, args)
	if err == nil && c.review != nil {
		err = c.review(ctx, pl)
	}
	if err != nil {
		return err
	}
	c.p.say(pl.warnings...)
	if c.dryRun || pl.asks && !c.yes {
		n, err := c.count(ctx, pl)
		if err != nil {
			return err
		}
		if n.GetSpared() > 0 {
			c.p.say("spared as cleanup or undo work: " + howMany(n.GetSpared(), "job") + "; to cancel that too, add --force")
		}
		switch {
		case c.dryRun:
			if n.GetJobs() == 0 && n.GetSpared() == 0 {
				defer c.p.takenForKind(c.words)
			}
			return c.p.done(n, decimal(n.GetJobs()), "would %s %s", c.verb, c.amount(n))
		case n.GetJobs() == 0 && !n.GetMore() && pl.many:
			return c.report(nil)
		}
		where := ""
		if c.p.engine.Name != "" {
			where = " on " + c.p.engine.Name
		}
		if err := c.p.confirm(false, "%s%s %s%s?", strings.ToUpper(c.verb[:1]), c.verb[1:], c.amount(n), where); err != nil {
			return err
		}
	}
	if pl.many {
		err = c.operate(ctx, pl.selections)
	} else {
		err = c.each(ctx, pl.named)
	}
	if err == nil && c.after != nil {
		err = c.after(ctx, pl)
	}
	return err
}

func (c *change) plan(ctx context.Context, args []string) (*plan, error) {
	for _, s := range c.states {
		if !slices.Contains(c.applies, s) {
			return nil, usage("--state: %s jobs cannot be %s; use %s", stateOf(s), c.past, strings.Join(mapped(c.applies, stateOf), ", "))
		}
	}
	switch {
	case c.all && len(args) > 0:
		return nil, usage("give --all or %q, not both", args[0])
	case !c.all && len(args) == 0:
		return nil, usage("heddle %s needs an id or search words such as kind:smtp; to %s every %s, add --all", c.name, c.verb, cmp.Or(c.noun, "job"))
	case len(args) == 1 && args[0] == "-":
		text, err := c.p.read("-")
		if err != nil {
			return nil, err
		}
		return c.planIDs(ctx, strings.Fields(strings.TrimPrefix(string(text), "\ufeff")))
	case len(args) > 0 && !slices.ContainsFunc(args, func(arg string) bool { return !search.IsID(arg) }):
		return c.planIDs(ctx, args)
	}
	f, err := c.p.filter(ctx, c.e, args, nil)
	if err != nil {
		return nil, err
	}
	return &plan{selections: []*heddlev1.Selection{c.selection(f)}, many: true, asks: true}, nil
}

// planIDs finds all ids before any of them is changed.
func (c *change) planIDs(ctx context.Context, ids []string) (*plan, error) {
	pl, seen := &plan{many: len(c.states) > 0 || len(ids) == 0, owners: map[*heddlev1.Selection]int32{}}, map[node]bool{}
	for _, id := range ids {
		s, err := findAndLook(ctx, c.e, id)
		if err != nil {
			return nil, err
		}
		if seen[s.node] {
			continue
		}
		filters, err := jobsIn(ctx, c.e, s)
		if err != nil {
			return nil, err
		}
		seen[s.node], pl.many = true, pl.many || c.onlyJobs && s.counts != nil
		pl.named = append(pl.named, s)
		for _, sel := range mapped(filters, c.selection) {
			pl.selections = append(pl.selections, sel)
			pl.owners[sel] = max(s.node.number, 0)
		}
	}
	pl.asks = pl.many
	return pl, nil
}

func findAndLook(ctx context.Context, e *dial.Engine, id string) (sight, error) {
	n, err := find(ctx, e, id)
	if err != nil {
		return sight{}, err
	}
	return look(ctx, e, n, time.Millisecond)
}

func (c *change) selection(f *heddlev1.JobFilter) *heddlev1.Selection {
	for _, states := range [][]heddlev1.State{c.states, c.usual, c.applies} {
		if len(f.GetStates()) == 0 {
			f.States = states
		}
	}
	return &heddlev1.Selection{Filter: f}
}

func (c *change) count(ctx context.Context, pl *plan) (*heddlev1.OperationServiceCountResponse, error) {
	if pl.counted != nil {
		return pl.counted, nil
	}
	sum := &heddlev1.OperationServiceCountResponse{}
	for _, sel := range pl.selections {
		req := &heddlev1.OperationServiceCountRequest{Action: c.action, Selection: sel, Force: c.force}
		if !pl.many && c.action == heddlev1.Action_ACTION_CANCEL {
			req.CancelledNode = pl.owners[sel]
		}
		res, err := c.e.Operations.Count(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, err
		}
		sum.Jobs, sum.Workflows, sum.More = sum.GetJobs()+res.Msg.GetJobs(), sum.GetWorkflows()+res.Msg.GetWorkflows(), sum.GetMore() || res.Msg.GetMore()
		sum.Spared += res.Msg.GetSpared()
		sum.OpenMarks += res.Msg.GetOpenMarks()
	}
	if len(pl.selections) > 1 && c.action != heddlev1.Action_ACTION_DELETE {
		sum.Workflows = 0 // one workflow may have been counted for each of its batches
	}
	pl.counted = sum
	return sum, nil
}

func (c *change) amount(n *heddlev1.OperationServiceCountResponse) string {
	text := howMany(n.GetJobs(), cmp.Or(c.noun, "job"))
	if n.GetMore() {
		text = "at least " + text
	}
	if c.action == heddlev1.Action_ACTION_DELETE && n.GetWorkflows() > 0 {
		text += " (" + howMany(n.GetWorkflows(), "whole workflow") + ")"
	}
	return text
}

// each changes what the ids name, one after the other. One that is refused does not stop the others.
func (c *change) each(ctx context.Context, named []sight) error {
	var faults []error
	var answers []proto.Message
	for _, s := range named {
		answer, text, err := c.direct(ctx, s)
		switch {
		case err != nil && (len(named) == 1 || dial.NoAnswer(err) || ctx.Err() != nil):
			return err
		case err != nil:
			faults = append(faults, fmt.Errorf("%s: %s", s.node, c.p.engine.Explain(err).Error())) // wrapped, only one would be shown
		case len(named) > 1 && c.p.format == output.JSON && !c.p.quiet:
			answers = append(answers, answer)
		default:
			faults = append(faults, c.p.done(answer, s.node.String(), "%s: %s", c.p.short(s.node.String()), text))
		}
	}
	if len(named) > 1 && c.p.format == output.JSON && !c.p.quiet {
		faults = append(faults, c.p.out.Messages(answers))
	}
	return errors.Join(faults...)
}

// operate has the engine work through the selections, and waits for it.
func (c *change) operate(ctx context.Context, selections []*heddlev1.Selection) error {
	var all []*heddlev1.Operation
	for _, sel := range selections {
		id, err := uuid.NewV7()
		if err != nil {
			return err
		}
		res, err := c.e.Operations.Start(ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{
			Id: id.String(), Action: c.action, Selection: sel, Note: c.note, Downstream: c.downstream, Force: c.force, TryFirst: c.tryFirst,
		}))
		if err != nil {
			return err
		}
		op, err := c.await(ctx, res.Msg.GetOperation())
		if err != nil {
			c.p.say("the engine continues with it; to stop that: " + c.p.command("operation", "stop", id.String()))
			return err
		}
		if all = append(all, op); op.GetStopRequested() {
			break
		}
	}
	return c.report(all)
}

func (c *change) await(ctx context.Context, op *heddlev1.Operation) (*heddlev1.Operation, error) {
	line := c.p.progressLine()
	defer line.Clear()
	var o outage
	for wait := firstLook; op.GetFinishedAt() == nil; wait = min(2*wait, slowestLook) {
		text := fmt.Sprintf("%s of %s jobs", when.Number(op.GetDone()), atLeast(op.GetTotal(), op.GetMore()))
		if op.GetTrying() {
			text += "; waiting until these have ended"
		}
		line.Show(text)
		if err := pause(ctx, wait); err != nil {
			return nil, err
		}
		res, err := c.e.Operations.Get(ctx, connect.NewRequest(&heddlev1.OperationServiceGetRequest{Id: op.GetId()}))
		switch {
		case o.again(ctx, line, err):
		case err != nil:
			return nil, err
		default:
			op = res.Msg.GetOperation()
		}
	}
	return op, nil
}

// report prints what operations have done. Its error says what they have not.
func (c *change) report(all []*heddlev1.Operation) error {
	var changed, passed int64
	var faults []error
	for _, op := range all {
		changed, passed = changed+op.GetChanged(), passed+op.GetPassedOver()
		if op.GetFailed() > 0 {
			faults = append(faults, fmt.Errorf("%s could not be %s; the first error: %s", howMany(op.GetFailed(), "job"), c.past, op.GetError()))
		}
		if op.GetStopRequested() && op.GetStoppedBy() == "" && op.GetError() != "" {
			faults = append(faults, errors.New(op.GetError()))
		} else if op.GetStopRequested() {
			faults = append(faults, fmt.Errorf("%s has stopped it after %s of %s jobs", op.GetStoppedBy(), when.Number(op.GetDone()), atLeast(op.GetTotal(), op.GetMore())))
		}
	}
	if changed == 0 && passed > 0 && c.action == heddlev1.Action_ACTION_RETRY {
		faults = append(faults, errors.New("nothing was retried; if the jobs are in a workflow or batch that was cancelled, retry that by its id"))
	}
	text := c.past + " " + howMany(changed, cmp.Or(c.noun, "job"))
	if passed > 0 {
		text += "; it did not apply to " + when.Number(passed)
		if c.action == heddlev1.Action_ACTION_CANCEL && !c.force {
			text += " (jobs that clean up or undo need --force)"
		}
	} else if changed == 0 && len(faults) == 0 {
		text = fmt.Sprintf("no %s matches that can be %s; nothing was changed", cmp.Or(c.noun, "job"), c.past)
		defer c.p.takenForKind(c.words)
	}
	if c.p.quiet {
		return errors.Join(append(faults, printIDs(c.p, all, (*heddlev1.Operation).GetId))...)
	}
	return errors.Join(append(faults, c.p.done(&heddlev1.OperationServiceListResponse{Operations: all}, "", "%s", text))...)
}

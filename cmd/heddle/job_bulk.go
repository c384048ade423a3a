package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/text/english"
)

// change is one run of a command that changes work, which is named by ids or by search words.
type change struct {
	p     *program
	e     *dial.Engine
	words []string
	// keyOfID has the unique keys that were typed for ids among the words.
	keyOfID map[string]string

	action          heddlev1.Action
	verb, pastTense string           // such as "retry" and "retried"
	allowedStates   []heddlev1.State // the states of the jobs that it can change
	defaultStates   []heddlev1.State // the states that it changes without --state; if nil, all allowed ones
	// buildRequest returns the command for what an id names. The engine plans it, and sendRequest sends it.
	buildRequest func(ctx context.Context, s snapshot) (*heddlev1.PlannedCommand, error)
	// sendRequest changes what an id names with one call, and returns the answer and a sentence about it.
	sendRequest func(ctx context.Context, s snapshot, completeCommand *heddlev1.PlannedCommand) (proto.Message, string, error)
	// onlyJobs is set if sendRequest cannot change a batch or a workflow. Their ids then select their jobs.
	onlyJobs bool
	// prepare checks the flags, and may choose another action.
	prepare func() error
	// checkArgs, if set, checks the IDs or search terms before they are looked up.
	checkArgs func(args []string) error
	// checkCallPath is called if the path of an id leads to no node. It returns nil if the path may name a call of a flow.
	checkCallPath func(missing error) error
	// name is that of the command, and noun is what it changes. If empty, they are the verb and "job".
	name, noun string
	// review may change the plan before anybody is asked.
	review func(ctx context.Context, pl *changePlan) error
	// hints, if set, returns the lines that follow the engine's notes. isPreview is true if the user can still change the command.
	hints func(count *heddlev1.OperationServiceCountResponse, isPreview bool) []string
	// afterwards is called when everything has been changed.
	afterwards func(ctx context.Context, pl *changePlan) error

	all, yes, dryRun  bool
	states            []heddlev1.State
	note              string
	downstream, force bool
	recommended       bool
	skipInDoubt       bool
	includeOmitted    bool
	skip              bool
	only, unstarted   bool
	despite           []string
	tryFirst          int32
	fromCall          string
	signal, valueJSON string
	move              *heddlev1.Move // nil unless the change is a move
	// flags are those of the command itself. isDespiteOffered is set if the user has yet to accept the names in despite.
	flags            *pflag.FlagSet
	isDespiteOffered bool
	// idsCameFromSearch is set if the user has not typed the ids, and so has to confirm them.
	idsCameFromSearch bool
	// otherNodes has, by run, the nodes that a rerun changes together with the first one that was named.
	otherNodes map[string][]int32
	// targetsOfRequest has all targets of each merged retry request, by the request's first node.
	targetsOfRequest map[node][]snapshot
	// awaitedRuns are the runs for whose end awaitTurn has waited.
	awaitedRuns []string
	// hasSaidNotes is set once the notes of the engine's plans have been printed.
	hasSaidNotes bool
}

// changePlan is what a change is about to do.
type changePlan struct {
	named             []snapshot                    // what the ids name; nil for search words
	unmerged          []snapshot                    // named before mergeRequests; nil if that was not called
	selections        []*heddlev1.Selection         // the jobs to change
	nodeOfSelection   map[*heddlev1.Selection]int32 // the node whose id has led to each selection
	usesOperations    bool                          // if false, each of named gets a call of its own
	needsConfirmation bool
	warnings          []string
	isUnchecked       bool                                    // a check was incomplete, so a terminal asks
	counted           *heddlev1.OperationServiceCountResponse // nil until count has asked the engine
	enginePlans       []*heddlev1.Plan                        // one for each of named; nil until readEnginePlans has asked the engine
}

// completeCommand adds the flags, the help and the run function that all changes share.
func (c *change) completeCommand(cmd *cobra.Command) *cobra.Command {
	c.name = cmp.Or(c.name, c.verb)
	cmd.Use = c.name + " ID|WORDS"
	cmd.ValidArgsFunction = c.p.completeWords()
	cmd.Long += "\n\n" + idsOrWordsHelp
	addStateFlag(cmd, &c.states)
	flags := cmd.Flags()
	flags.BoolVar(&c.all, "all", false, "select every eligible job; required if you pass no IDs or search terms")
	flags.BoolVarP(&c.yes, "yes", "y", false, "do not ask for confirmation")
	flags.BoolVar(&c.dryRun, "dry-run", false, "show what would change without changing it")
	if c.action != heddlev1.Action_ACTION_DELETE && c.action != heddlev1.Action_ACTION_RUN_NOW {
		flags.StringVar(&c.note, "note", "", "`reason` to record with the change")
	}
	var unique bool
	addUniqueFlag(cmd, &unique)
	return c.p.withEngine(cmd, func(ctx context.Context, e *dial.Engine, args []string) error {
		words, err := c.p.resolveUniqueKeys(ctx, e, args, unique, c.verb == "retry")
		if err != nil {
			return err
		}
		c.e, c.flags = e, cmd.LocalNonPersistentFlags()
		c.words = words
		c.keyOfID = map[string]string{}
		for i, word := range words {
			if !unique && word != args[i] { // other commands would need --unique too
				c.keyOfID[word] = typedKey(args[i])
			}
		}
		return c.runWithAliases(ctx, words)
	})
}

// run plans the change, shows the warnings, asks if necessary, and carries it out.
func (c *change) run(ctx context.Context, args []string) error {
	if c.prepare != nil {
		if err := c.prepare(); err != nil {
			return err
		}
	}
	pl, err := c.makePlan(ctx, args)
	if err == nil && c.review != nil {
		err = c.review(ctx, pl)
	}
	if err != nil {
		return err
	}
	c.p.say(pl.warnings...)
	if err := c.sayStartedRuns(ctx, pl); err != nil {
		return err
	}
	if c.dryRun || pl.needsConfirmation && !c.yes {
		count, err := c.count(ctx, pl)
		if err != nil {
			return err
		}
		if count.GetSpared() > 0 {
			c.p.say("cleanup or compensation work that is not cancelled: " + english.Count(count.GetSpared(), "job") + "; to cancel that too, add --force, which skips the undo functions of flows")
		}
		if c.action != heddlev1.Action_ACTION_DELETE || pl.usesOperations { // for ids, its warnings say the same
			const isPreview = true
			c.sayNotes(count, isPreview)
		}
		switch {
		case c.dryRun:
			if count.GetJobs()+count.GetSpared()+count.GetTaggedWorkflows() == 0 && len(count.GetNotes()) == 0 {
				defer c.p.sayIfTakenForKind(c.words)
			}
			if len(count.GetDespite()) > 0 {
				c.p.say("to proceed despite that work: " + c.commandDespite(c.words, count.GetDespite()))
			}
			return c.p.printResult(count, decimal(count.GetJobs()), "would %s %s", c.verb, c.amountText(count))
		case count.GetJobs()+count.GetTaggedWorkflows() == 0 && !count.GetMore() && pl.usesOperations:
			if count.GetRefusedRuns() > 0 {
				return c.refusedRunsError(count.GetRefusedRuns(), count.GetDespite())
			}
			return errors.Join(c.reportOperations(nil, nil), c.leftBehindError(count.GetPassedOver()))
		}
		if err := c.confirmCount(count); err != nil {
			return err
		}
	} else if err := c.warnOfSideEffects(ctx, pl); err != nil {
		return err
	}
	if pl.usesOperations {
		err = c.runOperations(ctx, pl)
	} else {
		err = c.changeEachNamed(ctx, pl)
		if err == nil {
			c.followLargeBatches(ctx, pl)
		}
	}
	if err == nil && c.afterwards != nil {
		err = c.afterwards(ctx, pl)
	}
	return err
}

func (c *change) restartsJobs() bool {
	return c.action == heddlev1.Action_ACTION_RETRY || c.action == heddlev1.Action_ACTION_RETRY_FROM || c.action == heddlev1.Action_ACTION_RERUN
}

// confirmCount asks whether so many jobs are to be changed.
func (c *change) confirmCount(count *heddlev1.OperationServiceCountResponse) error {
	where := ""
	if c.p.engine.Name != "" {
		where = " on " + c.p.engine.Name
	}
	return c.p.confirm(false, "%s%s %s%s?", strings.ToUpper(c.verb[:1]), c.verb[1:], c.amountText(count), where)
}

// makePlan finds the work that the arguments select.
func (c *change) makePlan(ctx context.Context, args []string) (*changePlan, error) {
	for _, s := range c.states {
		if !slices.Contains(c.allowedStates, s) {
			return nil, usageErrorf("--state: %s jobs cannot be %s; use %s", stateName(s), c.pastTense, strings.Join(mapped(c.allowedStates, stateName), ", "))
		}
	}
	if c.checkArgs != nil {
		if err := c.checkArgs(args); err != nil {
			return nil, err
		}
	}
	switch {
	case c.all && len(args) > 0:
		return nil, usageErrorf("use --all or %q, not both", args[0])
	case !c.all && len(args) == 0:
		return nil, usageErrorf("heddle %s needs an ID or search terms such as kind:smtp; to %s every %s, add --all", c.name, c.verb, cmp.Or(c.noun, "job"))
	case len(args) == 1 && args[0] == "-":
		text, err := c.p.readFileOrStdin("-")
		if err != nil {
			return nil, err
		}
		return c.planIDs(ctx, strings.Fields(strings.TrimPrefix(string(text), "\ufeff")))
	case len(args) > 0 && !slices.ContainsFunc(args, func(arg string) bool { return !search.IsID(arg) }):
		return c.planIDs(ctx, args)
	}
	f, err := c.p.parseFilter(ctx, c.e, args, nil)
	if err != nil {
		return nil, err
	}
	if c.verb == "retry" && len(args) == 1 && strings.HasPrefix(f.GetTag(), series.Tag("")) {
		// A search cannot retry the jobs of a cancelled run, so the runs of a series are retried by their IDs.
		ids, err := runsToRetry(ctx, c.e, f.GetTag())
		if err != nil {
			return nil, err
		}
		if len(ids) > 0 {
			c.idsCameFromSearch = true
			return c.planIDs(ctx, ids)
		}
	}
	return &changePlan{selections: []*heddlev1.Selection{c.selectionFor(f)}, usesOperations: true, needsConfirmation: true}, nil
}

// planIDs finds all ids before any of them is changed.
func (c *change) planIDs(ctx context.Context, ids []string) (*changePlan, error) {
	if c.move != nil {
		return c.planMoveOfIDs(ctx, ids)
	}
	pl := &changePlan{usesOperations: len(c.states) > 0 || len(ids) == 0, nodeOfSelection: map[*heddlev1.Selection]int32{}}
	seen := map[node]bool{}
	for _, id := range ids {
		s, err := c.findTarget(ctx, id)
		if err != nil {
			s, err = c.findCall(ctx, id, err)
			if err != nil {
				return nil, err
			}
			pl.named = append(pl.named, s)
			continue
		}
		if seen[s.node] {
			continue
		}
		s.typedKey = c.keyOfID[id]
		filters, err := filtersForJobsIn(ctx, c.e, s)
		if err != nil {
			return nil, err
		}
		seen[s.node] = true
		pl.usesOperations = pl.usesOperations || c.onlyJobs && s.hasMembers()
		pl.named = append(pl.named, s)
		for _, sel := range mapped(filters, c.selectionFor) {
			pl.selections = append(pl.selections, sel)
			pl.nodeOfSelection[sel] = s.node.numberOrRoot()
		}
	}
	if pl.usesOperations && slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.callPath != "" }) {
		return nil, usageErrorf("one of the IDs names a step or another part of a flow that is not a job; " +
			"pass that ID in a separate command, without --state and without batch or workflow IDs")
	}
	pl.needsConfirmation = pl.usesOperations || c.idsCameFromSearch
	return pl, nil
}

// findCall treats an id whose path leads to no node as that of a call, such as a step. notFound is the error of the search
// for a node.
func (c *change) findCall(ctx context.Context, id string, notFound error) (snapshot, error) {
	run, call, _ := strings.Cut(id, "/")
	if c.checkCallPath == nil || call == "" || connect.CodeOf(notFound) != connect.CodeNotFound {
		return snapshot{}, notFound
	}
	n, err := findNode(ctx, c.e, run)
	if err != nil {
		return snapshot{}, err
	}
	return snapshot{node: n, callPath: call}, c.checkCallPath(notFound)
}

// findTarget is findSnapshot, but a cancel also accepts a run that is queued behind a unique key.
func (c *change) findTarget(ctx context.Context, id string) (snapshot, error) {
	s, err := findSnapshot(ctx, c.e, id)
	if run := queuedRunOf(err); run != "" && c.action == heddlev1.Action_ACTION_CANCEL && !strings.Contains(id, "/") {
		return snapshot{node: node{run, wholeRun}, isQueued: true}, nil
	}
	return s, err
}

// queuedRunOf returns the ID of a run if the error says that it waits for its unique key, and otherwise "".
func queuedRunOf(err error) string {
	if refusal, ok := errors.AsType[*connect.Error](err); ok {
		return refusal.Meta().Get(header.QueuedRun)
	}
	return ""
}

// selectionFor returns the selection for a filter. Unless the filter has states, it gets those of --state or the change's
// own.
func (c *change) selectionFor(f *heddlev1.JobFilter) *heddlev1.Selection {
	if c.action == heddlev1.Action_ACTION_RUN_NOW && len(c.states) == 0 && proto.Size(f) > 0 {
		return &heddlev1.Selection{Filter: f} // the engine adds parked flows if the filter is about flows
	}
	for _, states := range [][]heddlev1.State{c.states, c.defaultStates, c.allowedStates} {
		if len(f.GetStates()) == 0 {
			f.States = states
		}
	}
	return &heddlev1.Selection{Filter: f, TaggedWorkflows: f.Tag != nil && c.removesWork()}
}

func (c *change) amountText(count *heddlev1.OperationServiceCountResponse) string {
	text := english.Count(count.GetJobs(), cmp.Or(c.noun, "job"))
	if count.GetMore() {
		text = "at least " + text
	}
	if c.action == heddlev1.Action_ACTION_DELETE && count.GetWorkflows() > 0 {
		text += " (" + english.Count(count.GetWorkflows(), "whole workflow") + ")"
	}
	if count.GetTaggedWorkflows() > 0 {
		text += ", including "
		if !c.removesWork() || c.isNarrowed() {
			text += "jobs in "
		}
		text += english.Count(count.GetTaggedWorkflows(), "workflow") + " with that " + c.termOfWorkflows()
	}
	return text
}

// isNarrowed reports whether the search has a condition other than a tag or a tenant.
func (c *change) isNarrowed() bool {
	return len(c.states) > 0 || slices.ContainsFunc(c.words, func(word string) bool {
		field, _, _ := strings.Cut(strings.ToLower(word), ":")
		return field != "tag" && field != "tenant"
	})
}

// termOfWorkflows returns the search term by which workflows themselves have matched.
func (c *change) termOfWorkflows() string {
	if slices.ContainsFunc(c.words, func(word string) bool { return strings.Contains(strings.ToLower(word), "tag:") }) {
		return "tag"
	}
	return "tenant"
}

// changeOutcome is the result of changing one ID: either a response and a sentence about it, or an error.
type changeOutcome struct {
	target   snapshot
	response proto.Message
	text     string
	err      error
}

// changeEachNamed changes what the ids name, one after the other. One that is refused does not stop the others.
func (c *change) changeEachNamed(ctx context.Context, pl *changePlan) error {
	named, all := pl.named, pl.named
	if pl.unmerged != nil {
		all = pl.unmerged
	}
	printsArray := len(all) > 1 && c.p.format == output.JSON && !c.p.quiet
	idOf := func(s snapshot) string { return path.Join(s.node.String(), s.callPath) }
	var faults []error
	responses := map[string]proto.Message{}
	hasChanged := false
	order := c.orderOfChanges(len(named), func(i int) string { return named[i].node.workflow })
	if c.restartsJobs() && len(named) > 1 {
		c.sortByFireTimes(ctx, named, order)
	}
	// The cancellation of a key's holder would start a queued run, so those come first.
	isQueued := func(i int) bool { return named[i].isQueued }
	order = append(slices.DeleteFunc(slices.Clone(order), func(i int) bool { return !isQueued(i) }), slices.DeleteFunc(order, isQueued)...)
	var interruption error
	for position, i := range order {
		s := named[i]
		answer, text, err := c.changeNamed(ctx, pl, s)
		for hasChanged && c.restartsJobs() && c.awaitTurn(ctx, s, err) {
			answer, text, err = c.changeNamed(ctx, pl, s)
		}
		hasChanged = hasChanged || err == nil
		if dial.MayHaveArrived(err) || err != nil && len(all) > 1 && (dial.NoAnswer(err) || ctx.Err() != nil) {
			c.sayWhatRemains(faults, err, mapped(order[position:], func(i int) snapshot { return named[i] }))
			interruption = err
			break
		}
		for _, o := range c.splitOutcome(pl, changeOutcome{s, answer, text, err}) {
			switch s := o.target; {
			case o.err != nil && len(all) == 1:
				return o.err
			case o.err != nil:
				faults = append(faults, fmt.Errorf("%s: %s", cmp.Or(s.typedKey, s.node.String()), c.p.engine.Explain(o.err).Error())) // of several wrapped errors, only one would be shown
			case printsArray:
				responses[idOf(s)] = o.response
			default:
				faults = append(faults, c.p.printResult(o.response, s.node.String(), "%s: %s", path.Join(c.p.nameOfSnapshot(s), s.callPath), o.text))
			}
		}
	}
	if printsArray {
		answers := mapped(all, func(s snapshot) proto.Message { return responses[idOf(s)] })
		answers = slices.DeleteFunc(answers, func(answer proto.Message) bool { return answer == nil })
		faults = append(faults, c.p.out.Messages(answers))
	}
	return cmp.Or(interruption, errors.Join(faults...))
}

// sayWhatRemains reports where an interrupted list of IDs stopped, because repeating all of it could do work twice.
// interruption is the error for the first of remaining.
func (c *change) sayWhatRemains(earlierErrors []error, interruption error, remaining []snapshot) {
	if err := errors.Join(earlierErrors...); err != nil {
		c.p.say(strings.Split(err.Error(), "\n")...)
	}
	idsOf := func(s snapshot) string { return strings.Join(c.idsSentWith(s), " ") }
	if dial.MayHaveArrived(interruption) {
		check := c.p.commandLine("audit", "--run", remaining[0].node.workflow) // a change and its audit entry are committed together
		c.p.say(fmt.Sprintf("%s may or may not have been %s; to check: %s", idsOf(remaining[0]), c.pastTense, check),
			"with a scoped token, check the times in: "+c.p.commandLine("show", remaining[0].node.String()))
		remaining = remaining[1:]
	}
	if len(remaining) > 0 {
		c.p.say("the command stopped before it changed the following IDs; repeat it with only these:")
		c.p.say(mapped(remaining, idsOf)...)
	}
}

// idsSentWith returns all IDs in the request for s.
func (c *change) idsSentWith(s snapshot) []string {
	others := mapped(c.nodesSentWith(s), func(number int32) string { return node{s.node.workflow, number}.String() })
	return slices.Insert(others, 0, path.Join(s.node.String(), s.callPath))
}

// orderOfChanges returns the indexes of n things in the order in which to change them. A retry takes the older run first,
// because a run that waits for another by its id is the younger one, and would find that one still failed.
func (c *change) orderOfChanges(n int, runOf func(i int) string) []int {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	if c.restartsJobs() {
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(runOf(a), runOf(b)) })
	}
	return order
}

// changeNamed changes what one id names, and returns the answer and a sentence about it.
func (c *change) changeNamed(ctx context.Context, pl *changePlan, s snapshot) (proto.Message, string, error) {
	plan := pl.enginePlanOf(s)
	// The engine would accept some retries that its plan calls useless.
	switch why := plan.GetRefused(); {
	case why == "" || !c.restartsJobs():
	case plan.GetOmitted() == 0 || (!c.recommended && !c.skipInDoubt):
		return nil, "", c.withCommandDespite(errors.New(why), plan.GetDespite(), s)
	case c.recommended:
		return nil, "", fmt.Errorf("%s; %s", why, c.p.alternativeToRepair(ctx, c.e, s.node))
	default: // --skip-delivered succeeds even if it omits every job
		c.p.say(why)
		return &heddlev1.RetryResponse{Notes: []string{why}}, "nothing was changed", nil
	}
	command, err := c.buildRequest(ctx, s)
	if err != nil {
		return nil, "", err
	}
	if retry := command.GetRetry(); retry != nil {
		dropRefusedNodes(retry, plan)
	}
	answer, text, err := c.sendRequest(ctx, s, command)
	switch noted, ok := answer.(interface{ GetNotes() []string }); {
	case !ok:
	case c.action == heddlev1.Action_ACTION_CANCEL && !c.hasSaidNotes:
		c.p.say(noted.GetNotes()...)
	case plan.GetMore(): // a plan that is too large lacks notes
		c.p.say(slices.DeleteFunc(slices.Clone(noted.GetNotes()), func(note string) bool { return slices.Contains(plan.GetNotes(), note) })...)
	}
	return answer, text, c.withCommandDespite(err, missingDespite(err), s)
}

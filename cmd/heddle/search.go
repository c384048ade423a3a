package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/batchlist"
)

// wordsHelp is part of the help of each command that takes search words.
const wordsHelp = `Search terms (WORDS) are the same as on the admin page. A job must match all of them.
  kind: queue: name: tag: unique: uses: key: tenant: id:
                    jobs with this value, such as kind:smtp
  workflow: batch: within: card:
                    jobs in this workflow, or in one part of it
  args: error:      jobs with this text in their arguments, or these words in their error
  like:             jobs in this error group, as shown by "heddle list --by error"
  created: ended:   a time range: 2h (the last two hours), ..2h (before that) or 3d..2d
  open:TIME         jobs that were unfinished at that time
  attempt:cutoff    jobs with an attempt that was lost or timed out
  resolved:no       omits jobs that someone gave up, resolved or cancelled individually
  undo:             flows with this compensation status: failed, skipped, unsure or done
  problem:mark      flows whose compensation is incomplete
  problem:stuck     stuck flows
  problem:mailbox   flows whose mailbox is filling up
  at: for: since: undo:running undo:no
                    open flows, by where they are waiting; see "heddle flows KIND"`

// idsOrWordsHelp ends the help of each command that changes work by its id or by search words.
const idsOrWordsHelp = `You can pass a unique key instead of an ID, or "-" to read IDs from standard input, one per line.
With search terms, the command first counts the matching jobs and asks for confirmation.

` + wordsHelp

var stateNames = []string{"blocked", "scheduled", "available", "running", "retryable", "succeeded", "failed", "cancelled", "skipped"}

func addStateFlag(cmd *cobra.Command, states *[]heddlev1.State) {
	cmd.Flags().FuncP("state", "s", "select only jobs in these `states`, such as failed,cancelled", func(list string) error {
		for name := range strings.SplitSeq(list, ",") {
			name = strings.ToLower(strings.TrimSpace(name))
			if !slices.Contains(stateNames, name) {
				return fmt.Errorf("%q is not one of %s", name, strings.Join(stateNames, ", "))
			}
			*states = append(*states, heddlev1.State(heddlev1.State_value["STATE_"+strings.ToUpper(name)]))
		}
		return nil
	})
	completeFlag(cmd, "state", cobra.FixedCompletions(stateNames, cobra.ShellCompDirectiveNoFileComp))
}

// parseFilter is readFilter for commands that select both jobs and flows. It explains a missing flow prefix.
func (p *program) parseFilter(ctx context.Context, e *dial.Engine, words []string, states []heddlev1.State) (*heddlev1.JobFilter, error) {
	list := func(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error) {
		res, err := e.Jobs.List(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, err
		}
		return res.Msg, nil
	}
	f, err := p.readFilter(ctx, e, words, states)
	if err == nil && flow.LacksPrefix(ctx, f, list) {
		p.say(fmt.Sprintf("%q is a flow kind; to select its flows, write kind:%s%[1]s", f.GetKind(), flow.Prefix))
	}
	return f, err
}

// readFilter reads search words, and completes the ids in them. The id of a batch selects the jobs directly in it.
func (p *program) readFilter(ctx context.Context, e *dial.Engine, words []string, states []heddlev1.State) (*heddlev1.JobFilter, error) {
	f, err := search.Read(words, p.now)
	if err != nil {
		return nil, usageError{err}
	}
	f.States = states
	if f.WorkflowId != nil {
		n, err := findNode(ctx, e, f.GetWorkflowId())
		if err != nil {
			return nil, err
		}
		f.WorkflowId = &n.workflow
	}
	if f.Id == nil {
		return f, nil
	}
	n, err := findNode(ctx, e, f.GetId())
	f.Id = new(n.String())
	if err != nil || n.number < 0 {
		return f, err
	}
	_, batch, err := getJobOrBatch(ctx, e, n)
	if batch != nil {
		if f.WorkflowId != nil {
			return nil, usageErrorf("%s is a batch; name a batch or a workflow, not both", n)
		}
		f.Id = nil
		f.WorkflowId = &n.workflow
		f.Batch = &n.number
	}
	return f, err
}

// sayIfTakenForKind explains, after a search that has found nothing, a word that was probably not meant as a kind.
func (p *program) sayIfTakenForKind(words []string) {
	for _, word := range words {
		if !search.IsID(word) && !strings.Contains(word, ":") && word != "-" {
			p.say(fmt.Sprintf("a search term without a colon is treated as a job kind; to find an address, write tag:%s or args:%[1]s; for the ID of a workflow, see %s", word, p.commandLine("show", word)))
		}
	}
}

// filtersForJobsIn returns filters that together select a job, or all jobs of a workflow or of a batch and the batches in it.
func filtersForJobsIn(ctx context.Context, e *dial.Engine, s snapshot) ([]*heddlev1.JobFilter, error) {
	n := s.node
	if n.number <= 0 {
		return []*heddlev1.JobFilter{{WorkflowId: &n.workflow}}, nil
	} else if !s.hasMembers() {
		return []*heddlev1.JobFilter{{Id: new(n.String())}}, nil
	}
	var all []*heddlev1.JobFilter
	for open := []int32{n.number}; len(open) > 0; open = open[1:] {
		res, err := e.Batches.Get(ctx, connect.NewRequest(&heddlev1.BatchServiceGetRequest{WorkflowId: n.workflow, Node: open[0]}))
		if err != nil {
			return nil, err
		}
		all = append(all, &heddlev1.JobFilter{WorkflowId: &n.workflow, Batch: new(open[0])})
		if len(res.Msg.GetNested()) >= batchlist.MaxShown {
			return filtersForManyBatches(ctx, e, n)
		}
		open = append(open, mapped(res.Msg.GetNested(), (*heddlev1.Batch).GetNode)...)
	}
	return all, nil
}

// filtersForManyBatches is filtersForJobsIn for a batch with more batches in it than an engine shows.
func filtersForManyBatches(ctx context.Context, e *dial.Engine, n node) ([]*heddlev1.JobFilter, error) {
	batches, err := batchlist.Read(batchLister(ctx, e), n.workflow)
	var all []*heddlev1.JobFilter
	isInside := map[int32]bool{}
	for _, b := range batches { // each comes after the one that it is in
		isInside[b.GetNode()] = b.GetNode() == n.number || isInside[b.GetParent()]
		if isInside[b.GetNode()] && b.GetMembers().GetTotal() > 0 {
			all = append(all, &heddlev1.JobFilter{WorkflowId: &n.workflow, Batch: new(b.GetNode())})
		}
	}
	return all, err
}

// completeWords completes ids, the names of search words, and the kinds and queues that the engine has.
func (p *program) completeWords() cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		name, value, hasName := strings.Cut(prefix, ":")
		var found []cobra.Completion
		switch {
		case !hasName && (prefix == "" || prefix[0] == '0'):
			return p.completeIDs()(cmd, nil, prefix)
		case !hasName:
			names := mapped(search.Names, func(name string) string { return name + ":" })
			return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		case name == "kind":
			found, _ = p.completeKinds()(cmd, nil, value)
		case name == "queue":
			found, _ = p.completeQueues()(cmd, nil, value)
		case name == "undo":
			found = append(slices.Sorted(maps.Values(flow.MarkWords)), "running", "no")
		case name == "for":
			found = slices.Sorted(maps.Values(flow.WaitingWords))
		case name == "attempt":
			found = []cobra.Completion{"cutoff"}
		case name == "resolved":
			found = []cobra.Completion{"no", "yes"}
		case name == "problem":
			found = []cobra.Completion{"mailbox", "mark", "stuck"}
		case name == "id" || name == "workflow":
			found, _ = p.completeIDs()(cmd, nil, value)
		}
		return mapped(found, func(value string) string { return name + ":" + value }), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeKinds completes with the kinds that workers serve, and those of recent jobs.
func (p *program) completeKinds() cobra.CompletionFunc {
	return p.completeFromEngine(func(ctx context.Context, e *dial.Engine, _ string) ([]cobra.Completion, error) {
		workers, err := listSessions(ctx, e)
		if err != nil {
			return nil, err
		}
		kinds := slices.Concat(mapped(workers, (*heddlev1.Session).GetKinds)...)
		if res, err := e.Jobs.List(ctx, connect.NewRequest(&heddlev1.JobServiceListRequest{PageSize: 200})); err == nil {
			kinds = append(kinds, mapped(res.Msg.GetJobs(), (*heddlev1.Job).GetKind)...)
		}
		slices.Sort(kinds)
		return slices.Compact(kinds), nil
	})
}

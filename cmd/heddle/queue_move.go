package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxIDsPerSelection is how many IDs one operation takes.
const maxIDsPerSelection = 10_000

func (p *program) queueMoveCommand() *cobra.Command {
	waiting := []heddlev1.State{heddlev1.State_STATE_BLOCKED, heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_AVAILABLE, heddlev1.State_STATE_RETRYABLE}
	c := &change{
		p: p, action: heddlev1.Action_ACTION_MOVE, name: "queue move", verb: "move", pastTense: "moved", move: &heddlev1.Move{},
		allowedStates: waiting,
		defaultStates: append(slices.Clone(waiting), heddlev1.State_STATE_RUNNING), // so that the engine counts those that it skips
	}
	c.prepare = c.checkMoveFlags
	c.review = c.reviewMove
	c.afterwards = func(_ context.Context, pl *changePlan) error {
		if c.setsInheritedPriority(pl) {
			p.sayf("jobs that are added later inherit priority %d, unless they have their own", c.move.GetPriority())
		}
		return nil
	}
	cmd := c.completeCommand(&cobra.Command{
		Short: "move waiting jobs to another priority or queue",
		Long: `Changes the priority or queue of unfinished jobs, including their later retries. They keep their
start times and attempts. Running jobs and waits are skipped and counted.

The ID of a run or batch selects its jobs. Jobs that are added to it later inherit the new priority,
but not the queue.`,
		Example:    "heddle queue move 01a28975-5e08 --priority 1\nheddle queue move queue:bulk kind:mail --to default",
		SuggestFor: []string{"priority", "mv"},
	})
	cmd.Use = "move ID|WORDS"
	flags := cmd.Flags()
	flags.StringVar(&c.move.Queue, "to", "", "new `queue`")
	flags.Int32Var(&c.move.Priority, "priority", 0, "new priority, from 1 (highest) to 4")
	flags.BoolVar(&c.move.WithoutWorker, "without-worker", false, "move the jobs even if no connected worker takes them from the new queue")
	_ = cmd.RegisterFlagCompletionFunc("to", p.completeQueues()) // it fails only for an unknown flag
	return cmd
}

func (c *change) checkMoveFlags() error {
	switch priority := c.move.GetPriority(); {
	case c.flags.Changed("priority") && (priority < 1 || priority > 4):
		return usageErrorf("--priority is %d; use 1 (highest) to 4", priority)
	case c.flags.Changed("to") && c.move.GetQueue() == "":
		return usageErrorf("--to is empty; name a queue, such as default")
	case priority == 0 && c.move.GetQueue() == "":
		return usageErrorf("heddle queue move needs a destination; add --to QUEUE, --priority N or both")
	}
	return nil
}

// planMoveOfIDs is planIDs for a move, which is always an operation. Each run or batch is one selection, so that the engine
// also changes the priority that it passes on.
func (c *change) planMoveOfIDs(ctx context.Context, ids []string) (*changePlan, error) {
	pl := &changePlan{usesOperations: true}
	var jobs []string
	seen := map[node]bool{}
	for _, id := range ids {
		s, err := findSnapshot(ctx, c.e, id)
		if err != nil {
			return nil, err
		}
		if seen[s.node] {
			continue
		}
		seen[s.node] = true
		pl.named = append(pl.named, s)
		pl.needsConfirmation = pl.needsConfirmation || s.hasMembers()
		switch {
		case s.hasMembers() && s.node.number > 0:
			pl.selections = append(pl.selections, c.selectionFor(&heddlev1.JobFilter{WorkflowId: &s.node.workflow, Within: &s.node.number}))
		case s.hasMembers():
			pl.selections = append(pl.selections, c.selectionFor(&heddlev1.JobFilter{WorkflowId: &s.node.workflow}))
		case len(c.states) > 0:
			pl.selections = append(pl.selections, c.selectionFor(&heddlev1.JobFilter{Id: new(s.jobNode().String())}))
		default:
			jobs = append(jobs, s.jobNode().String())
		}
	}
	for part := range slices.Chunk(jobs, maxIDsPerSelection) {
		pl.selections = append(pl.selections, &heddlev1.Selection{Ids: part})
	}
	return pl, nil
}

// reviewMove makes a terminal ask about a queue without a worker. Scripts always pass --yes, so that does not accept such a queue.
func (c *change) reviewMove(ctx context.Context, pl *changePlan) error {
	count, err := c.count(ctx, pl)
	switch {
	case err != nil, c.dryRun:
		return err
	case count.GetJobs() == 0 && c.setsInheritedPriority(pl): // the move must start, although it has no job to ask about
		pl.needsConfirmation = false
	case count.GetNoWorker() == "" || c.move.GetWithoutWorker():
	case c.p.canAsk && !c.yes:
		pl.needsConfirmation, c.move.WithoutWorker = true, true
	default:
		c.p.say(count.GetNoWorker())
		return fmt.Errorf("nothing was moved; check the name %q, start a worker, or add --without-worker", c.move.GetQueue())
	}
	return nil
}

// setsInheritedPriority reports whether the move changes the priority of an unfinished run or batch.
func (c *change) setsInheritedPriority(pl *changePlan) bool {
	return c.move.GetPriority() > 0 && len(c.states) == 0 && slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.hasMembers() && !s.ended })
}

// destinationText returns text such as "bulk, priority 4".
func destinationText(to *heddlev1.Move) string {
	if to.GetPriority() == 0 {
		return to.GetQueue()
	}
	return strings.TrimPrefix(to.GetQueue()+", priority "+priorityText(to), ", ")
}

// priorityText returns the new priority of a move, or "" if there is none.
func priorityText(to *heddlev1.Move) string {
	if to.GetPriority() == 0 {
		return ""
	}
	return decimal(int64(to.GetPriority()))
}

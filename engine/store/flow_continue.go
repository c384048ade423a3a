package store

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// A flow that was submitted alone can be followed by a next run, in the transaction that ends it. There are two causes:
// its function has returned Again, or an unread message of PostOrStart asks for a start. A flow inside a larger graph
// cannot get a new run, since other nodes refer to it. After Again, it continues in its place.

// queueChainCodeReads sets chainCode of the items whose flows may continue as new runs. The code is nearly always in the id of the
// run, or follows from it, so the transaction need not wait for the answer.
func (f *flush) queueChainCodeReads(tx *pipelinedTx, plan *roundsPlan) {
	var p db.CorrectChainCodesParams
	for k := range plan.items {
		item := &f.items[plan.items[k].index]
		if item.Round == nil || item.Round.ContinueArgs == nil || dag.ID(item.Job.Node) != topLevelFlowNode {
			continue
		}
		guess := flows.GuessChainCode(item.Job.Workflow)
		plan.items[k].chainCode = guess
		p.Ords = append(p.Ords, int32(k))
		p.Ids = append(p.Ids, item.Job.Workflow)
		p.Guesses = append(p.Guesses, int64(guess))
	}
	if len(p.Ords) > 0 {
		queueQuery(tx, db.CorrectChainCodesQuery, p.Ords, p.Ids, p.Guesses).expect(noRows).forEach(func(row db.CorrectChainCodesView) {
			plan.items[row.Ord()].chainCode = flows.ChainCode(row.Code())
		})
	}
}

// planNextRun starts the run that follows a flow which was submitted alone, if there is a cause for one.
func (p *roundPlanner) planNextRun(action flow.Action) error {
	if action == flow.ContinueAsNewRun {
		return p.continueAsNewRun()
	}
	if start := p.found.start; start != nil && !start.keyHold.OutlastsRun(p.item.Ending == model.EndSucceeded) {
		return p.startRunForMessage(start)
	}
	return nil
}

// continueAsNewRun plans the next run of the chain. The result of the run that ends names it.
func (p *roundPlanner) continueAsNewRun() error {
	settings, err := p.settingsAfterAgain()
	if err != nil {
		return err
	}
	next := p.found.chainCode.NextRunID(p.graph.id, p.flush.now)
	if err := p.rounds.nextRuns.add(p.flush.now, p.graph, &nextRun{id: next, args: p.item.Round.ContinueArgs, settings: settings}); err != nil {
		return err
	}
	p.item.Result = flow.Continued(next.String())
	p.stopRepairs()
	return p.dropTagsOfContinuedRun()
}

// startRunForMessage plans the run that an unread message asks for, with the settings that its sender has chosen.
func (p *roundPlanner) startRunForMessage(start *startRequest) error {
	run := nextRun{
		id:                uid.NewAt(p.flush.now), // the engine's own clock might be in a day that has no partitions
		args:              start.args,
		settings:          p.currentSettings(),
		startingMessage:   start.message,
		previousSucceeded: p.item.Ending == model.EndSucceeded,
	}
	if start.senderSettings != nil {
		run.settings = *start.senderSettings
	}
	return p.rounds.nextRuns.add(p.flush.now, p.graph, &run)
}

// continueInPlace lets a flow inside a larger graph forget its calls, and begin a new lap with the arguments of Again.
func (p *roundPlanner) continueInPlace() error {
	round := p.item.Round
	p.details.args = round.ContinueArgs
	if round.ContinueOptions != nil {
		settings, err := p.settingsAfterAgain()
		if err != nil {
			return err
		}
		p.rounds.nextLaps.add(p.item.Job, &settings)
	}
	p.writer.flows.forgetLap(p.graph.id, p.id)
	p.stopRepairs()
	p.parkAndWake()
	return nil
}

// nextLaps collects the flows that continue in place with other options.
type nextLaps struct {
	jobs db.SetFlowJobsParams
	tags create.Tags
}

func (n *nextLaps) add(job uid.Job, settings *flowSettings) {
	n.tags.Add(job.Workflow, job.Node, settings.opts)
	p := &n.jobs
	p.Ids = append(p.Ids, job.Workflow)
	p.Nodes = append(p.Nodes, job.Node)
	p.Routes = append(p.Routes, settings.route)
	p.Priorities = append(p.Priorities, settings.priority)
	p.Attempts = append(p.Attempts, settings.maxAttempts)
	p.Keys = append(p.Keys, settings.key)
	p.Opts = append(p.Opts, settings.opts)
}

func (n *nextLaps) queue(tx *pipelinedTx) {
	if p := &n.jobs; len(p.Ids) > 0 {
		tx.queue(db.SetFlowJobsSQL, p.Ids, p.Nodes, p.Routes, p.Priorities, p.Attempts, p.Keys, p.Opts)
		queueGenerated(tx, n.tags.Insert)
	}
}

// nextRun describes a run that follows another.
type nextRun struct {
	id       uid.Workflow
	args     []byte
	settings flowSettings
	// startingMessage is the number of the unread message that starts it. It is 0 if Again starts it.
	startingMessage int64
	// previousSucceeded matters if a message starts it, for which other messages it gets.
	previousSucceeded bool
}

// nextRuns has the arguments of the statements that create the next runs of one transaction.
type nextRuns struct {
	runs             db.StartNextRunsParams
	largeArgs        db.PutPayloadsParams
	tags             create.Tags
	handOvers        handOverParams
	startingMessages db.SpendStartsParams // each of them starts only one run
}

// add plans a run that follows the flow of g. now is the time of the database.
func (n *nextRuns) add(now time.Time, g *graph, run *nextRun) error {
	next := run.id
	byAgain := run.startingMessage == 0
	settings := &run.settings
	opts, err := g.nextRunOptions(next, settings.opts, byAgain)
	if err != nil {
		return fmt.Errorf("encode the options of the next run: %w", err)
	}
	flags := tables.FlagFlow | (g.rows[topLevelFlowNode].flags & tables.FlagUnique)
	args := run.args
	if len(args) > tables.PayloadThreshold {
		n.largeArgs.Ids = append(n.largeArgs.Ids, next)
		n.largeArgs.Nodes = append(n.largeArgs.Nodes, topLevelFlowNode)
		n.largeArgs.Bodies = append(n.largeArgs.Bodies, args)
		flags |= tables.ArgsFlags(len(args))
		args = nil
	}
	var runAt, deadlineAt, expiresAt int64 // after Again, the run is due at once, and the statement copies the deadline
	if byAgain {
		flags |= tables.FlagBegun // it is the same flow to its user, so a cancel has to run its undo functions
		n.handOvers.add(g.id, next, flow.HandOverAtAgain)
	} else {
		runAt, deadlineAt, expiresAt = settings.timesOfNewRun(now)
		n.handOvers.add(g.id, next, flow.HandOverToStartedRun(run.previousSucceeded))
		n.startingMessages.Ids = append(n.startingMessages.Ids, next)
		n.startingMessages.Numbers = append(n.startingMessages.Numbers, run.startingMessage)
	}
	if runAt != 0 {
		flags |= tables.FlagTimed
	}
	n.tags.Add(next, topLevelFlowNode, opts)

	p := &n.runs
	p.Ids = append(p.Ids, g.id)
	p.Nexts = append(p.Nexts, next)
	p.Agains = append(p.Agains, byAgain)
	p.Flags = append(p.Flags, flags)
	p.Args = append(p.Args, args)
	p.Opts = append(p.Opts, opts)
	p.Keys = append(p.Keys, settings.key)
	p.Routes = append(p.Routes, settings.route)
	p.Priorities = append(p.Priorities, settings.priority)
	p.Attempts = append(p.Attempts, settings.maxAttempts)
	p.RunAts = append(p.RunAts, create.TimestampOfMicros(runAt))
	p.ExpiresAts = append(p.ExpiresAts, create.TimestampOfMicros(expiresAt))
	p.DeadlineAts = append(p.DeadlineAts, create.TimestampOfMicros(deadlineAt))
	return nil
}

// queue must come before the statements that end the old runs. It reads their open rows, and moves their unique keys
// before those can become free.
func (n *nextRuns) queue(tx *pipelinedTx, effects *effectsBuilder) {
	p := &n.runs
	if len(p.Ids) == 0 {
		return
	}
	if large := &n.largeArgs; len(large.Ids) > 0 {
		tx.queue(db.PutPayloadsSQL, tables.SlotArgs, large.Ids, large.Nodes, large.Bodies)
	}
	queueQuery(tx, db.StartNextRunsQuery, p.Ids, p.Nexts, p.Agains, p.Flags, p.Args, p.Routes, p.Priorities, p.Attempts, p.Keys, p.Opts,
		p.RunAts, p.ExpiresAts, p.DeadlineAts).forEach(effects.addReadyView)
	tx.queue(db.HandOverMailboxesSQL, n.handOvers.args()...)
	if len(n.startingMessages.Ids) > 0 {
		tx.queue(db.SpendStartsSQL, n.startingMessages.Ids, n.startingMessages.Numbers)
	}
	queueGenerated(tx, n.tags.Insert)
	tx.queue(db.MoveScheduledRunsSQL, p.Nexts, p.Ids)
	tx.queue(db.LockKeysSQL, p.Ids)
	tx.queue(db.MoveKeysSQL, p.Ids, p.Nexts)
}

// handOverParams are the arguments of HandOverMailboxes.
type handOverParams db.HandOverMailboxesParams

func (p *handOverParams) add(from, to uid.Workflow, messages flow.HandOver) {
	p.Ids = append(p.Ids, from)
	p.Nexts = append(p.Nexts, to)
	p.Everything = append(p.Everything, messages.All)
	p.Starts = append(p.Starts, messages.AskingForStart)
	p.Followers = append(p.Followers, messages.FollowingKey)
}

func (p *handOverParams) args() []any {
	return []any{p.Ids, p.Nexts, p.Everything, p.Starts, p.Followers}
}

// LastRun returns the live run of the chain that a run belongs to. That is the run itself unless Again has continued it.
func (s *Store) LastRun(ctx context.Context, id uid.Workflow) (uid.Workflow, error) {
	chain, err := flows.Resolve(ctx, s.queries, id)
	return chain.Live, err
}

package history

import (
	"context"
	"errors"
	"maps"
	"slices"

	"connectrpc.com/connect"

	heddle "github.com/heddle-io/heddle/sdk"
)

// drawRacingMove chooses a move for the part of an outage that has races.
func (p *player) drawRacingMove() move {
	if m, found := p.replacementMove(); found && p.chance(80) {
		return m
	}
	first := p.drawMove()
	if p.chance(30) {
		return first
	}
	race := move{action: actRace}
	if first.action == actReturn {
		race.endings = first.endings
		race.commands = []step{{move: p.drawRacingCommand(first)}}
	} else {
		first.tryFirst = 0
		if first.action == actDismiss { // its search could find other jobs by then
			first.filter, first.includesOmitted = heddle.JobFilter{}, false
		}
		race.commands = []step{{move: first}, {move: p.drawRacingCommand(first)}}
		if running := p.nodes.filter(hasHandler); len(running) > 0 && p.chance(30) {
			race.endings = p.drawEndings(pick(p.dice, running...).number)
		}
	}
	// The return of a stopping job can carry out an earlier retry, which would then follow the commands of the race.
	maps.DeleteFunc(race.endings, func(number int, _ eventType) bool { return p.nodes[number].isStopping })
	return race
}

// replacementMove leads to a downstream retry that replaces ready jobs. The worker always has free slots, so jobs stay
// ready only in a paused run, which is resumed directly after the retry.
func (p *player) replacementMove() (m move, found bool) {
	followsFailure := func(n listedNode) bool {
		return slices.ContainsFunc(n.spec.edges, func(e edge) bool { return p.nodes[p.nodes.numberOf(e.parent)].needsRepair() })
	}
	adders := p.nodes.filter(func(n listedNode) bool { return hasHandler(n) && len(n.spec.additions) > 2 && followsFailure(n) })
	ready := p.nodes.filter(func(n listedNode) bool {
		return n.adder != 0 && n.state == heddle.StateAvailable && followsFailure(p.nodes[n.adder])
	})
	switch {
	case len(ready) > 0:
		return move{action: actRace, commands: []step{{move: move{action: actDownstream}}, {move: move{action: actResume}}}}, true
	case len(adders) == 0:
		return m, false
	case p.isPaused:
		return move{action: actReturn, endings: map[int]eventType{adders[0].number: succeeded}}, true
	}
	return move{action: actPause}, true
}

// drawRacingCommand chooses a command that directly follows a move, whose effect the player has not seen.
func (p *player) drawRacingCommand(first move) move {
	target := func(isPreferred func(listedNode) bool) int {
		targets := p.nodes.filter(func(n listedNode) bool { return isPreferred(n) && !n.isReplaced })
		if len(targets) == 0 {
			return rootNumber
		}
		return pick(p.dice, targets...).number
	}
	isBatch := func(n listedNode) bool { return n.spec.isBatch() }
	mayBecomeActive := func(n listedNode) bool {
		return !isBatch(n) && (first.action == actRerun || n.outcome() != heddle.Succeeded)
	}
	moves := []move{
		{action: actCancel, target: target(mayBecomeActive)},
		{action: actCancel, target: target(mayBecomeActive)},
		{action: actCancel, target: target(isBatch)},
		{action: actCancelFilter, target: pick(p.dice, rootNumber, target(isBatch))},
		{action: actRetry, target: pick(p.dice, rootNumber, target(mayBecomeActive)), includesOmitted: p.chance(50)},
		{action: pick(p.dice, actDownstream, actRecommended)},
		{action: actPause},
		{action: actMove, priority: 1 + p.IntN(4)},
	}
	if p.isPaused {
		moves = append(moves, move{action: actResume})
	}
	if first.action == actCancel {
		rerun := p.drawRerun(move{action: actRerun, target: first.target})
		moves = append(moves, slices.Repeat([]move{rerun, {action: actRetry, target: first.target}}, 3)...)
		moves = append(moves, move{action: actDismiss, target: first.target, skips: true})
	}
	return pick(p.dice, moves...)
}

// sendRace lets handlers return, and sends the commands of a race while the engine processes their reports.
func (p *player) sendRace(ctx context.Context, s *step) error {
	wasPaused := p.isPaused
	p.recorder.release(s.endings)
	for i := 0; i < len(s.commands); i++ {
		command := &s.commands[i]
		err := p.send(ctx, command)
		if err == nil && p.operation != nil {
			err = p.awaitOperation(ctx, command)
		}
		code := connect.CodeOf(err)
		if errors.Is(err, heddle.ErrRefused) || errors.Is(err, heddle.ErrNotFound) || code == connect.CodeFailedPrecondition {
			command.noteRefusal(err) // its target may have changed since the last listing
		} else if err != nil {
			return err
		}
		if again, repeats := p.drawRepetition(*command); repeats {
			command.isRepeated = true
			s.commands = slices.Insert(s.commands, i+1, step{move: again})
		}
	}
	// Handlers linger, so a job that was dispatched before a command returned is running in any later listing.
	// If the run was paused until the last command, the listing before the race has the jobs that the first one has met.
	l := p.nodes
	if !wasPaused || len(s.commands) != 2 || len(s.endings) > 0 || s.commands[0].action != actDownstream || s.commands[1].action != actResume {
		var err error
		l, err = p.api.list(ctx, p.graph, p.run.ID())
		if err != nil {
			return err
		}
	}
	for _, n := range l.filter(listedNode.isRunning) {
		s.dispatched = append(s.dispatched, n.number)
	}
	return nil
}

// awaitOperation waits for a bulk operation without a trial, because such a command takes effect in the background.
func (p *player) awaitOperation(ctx context.Context, command *step) error {
	ctx, cancel := context.WithTimeout(ctx, p.patience)
	defer cancel()
	defer func() { p.operation = nil }()
	if _, err := p.operation.Wait(ctx); err != nil {
		return err
	}
	op, err := p.readOperation(ctx)
	if err != nil {
		return err
	}
	return p.noteOperation(ctx, command, op)
}

package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

const (
	// maxRecoveryMoves is far more than the largest graph needs.
	maxRecoveryMoves = 150
	// dismissedResult is the result of a dismissed job.
	dismissedResult = -1
)

// errStalled means that a run did not continue. The history has the reason.
var errStalled = errors.New("the run has stalled")

// player plays one run. It makes a move, waits until the run has settled, and records the step.
type player struct {
	*history
	dice
	client   *heddle.Client
	api      *apiClient
	recorder *recorder
	patience time.Duration
	// operationSlots limits the players that wait for a bulk retry. The leader processes those in turn, so a queue would look like a stall.
	operationSlots chan struct{}

	run      *heddle.Run
	nodes    listing
	isPaused bool
	// operation is the unfinished bulk retry, or nil.
	operation *heddle.Operation
	trial     trial
	// lastOperation is the status of that operation when the run last settled.
	lastOperation *heddlev1.Operation
}

// play plays an outage with random commands, and then repairs the run. After an error, the history is incomplete but valid.
func (p *player) play(ctx context.Context) error {
	err := p.playMove(ctx, move{action: actSubmit})
	moves, racingMoves := 4+p.IntN(14), 0
	if p.writes == inChunks && p.chance(75) {
		racingMoves = 1 + p.IntN(moves-1)
	}
	for ; moves > 0 && err == nil; moves-- {
		draw := p.drawMove
		if moves <= racingMoves {
			draw = p.drawRacingMove
		}
		err = p.playWithRepetitions(ctx, draw())
		for err == nil && p.operation != nil {
			err = p.playMove(ctx, p.drawTrialMove())
		}
	}
	if err == nil {
		err = p.recoverRun(ctx)
	}
	if err == nil {
		err = p.readResults(ctx)
	}
	if errors.Is(err, errStalled) {
		return nil
	}
	return err
}

// recoverRun lets all work succeed, and retries the run until it has succeeded.
func (p *player) recoverRun(ctx context.Context) error {
	retries := []move{{action: actRecommended}, {action: actRetry}}
	retries = slices.DeleteFunc(retries, func(move) bool { return p.chance(50) })
	for range maxRecoveryMoves {
		next, found := p.recoveryMove()
		if !found {
			status, err := p.run.Get(ctx)
			if err != nil || status.Outcome()&(heddle.Succeeded|heddle.Skipped) != 0 {
				p.status = status
				return err
			}
			last := &p.steps[len(p.steps)-1]
			switch {
			case len(last.missing) > 0:
				next, last.isRepeated = last.repeatDespite(), true
			case last.conflict == tooManyAdded:
				next = p.drawSmallerRepair()
			case len(retries) > 0:
				next, retries = retries[0], retries[1:]
			default:
				next = move{action: actRetry, includesOmitted: true}
			}
		}
		if err := p.playMove(ctx, next); err != nil {
			return err
		}
		last := p.steps[len(p.steps)-1]
		if last.action == actRetry && last.target == rootNumber && last.includesOmitted && last.refusal != nil && last.conflict == "" {
			break
		}
	}
	p.stall = "retries after the outage do not make the run succeed"
	return errStalled
}

// drawSmallerRepair follows the advice of a refusal for too many added jobs: it cancels one of them, or retries a single node.
func (p *player) drawSmallerRepair() move {
	moves := []move{{action: actRetry, includesOmitted: true}}
	for _, n := range p.nodes.sorted() {
		if n.adder != 0 && !n.isFinished() {
			moves = append(moves, move{action: actCancel, target: n.number})
		} else if n.needsRepair() {
			moves = append(moves, move{action: actRetry, target: n.number, includesOmitted: true})
		}
	}
	return pick(p.dice, moves...)
}

func (p *player) readResults(ctx context.Context) error {
	results := map[int]heddle.Member[int]{}
	for member, err := range jobKind.AllResultsOf(ctx, p.run, "") {
		if err != nil {
			return err
		}
		results[member.Node] = member
	}
	p.results = results
	return nil
}

func (p *player) playMove(ctx context.Context, m move) error {
	if p.operation != nil || m.startsOperation() || slices.ContainsFunc(m.commands, step.startsOperation) {
		p.operationSlots <- struct{}{}
		defer func() { <-p.operationSlots }()
	}
	s := step{move: m, began: time.Now()}
	if err := p.send(ctx, &s); errors.Is(err, heddle.ErrRefused) {
		s.noteRefusal(err)
	} else if err != nil {
		return fmt.Errorf("%s %s: %w", m.action, p.nodes.label(m.target), err)
	}
	if s.refusal != nil && s.conflict == "" {
		s.after, s.endsPaused = p.nodes, p.isPaused // if the command had an effect anyway, the next listing shows it
		p.steps = append(p.steps, s)
		return nil
	}
	after, err := p.settle(ctx)
	if err != nil {
		p.stall = fmt.Sprintf("the run does not settle after the next move, %s %s %v: %v", m.action, p.nodes.label(m.target), m.endings, err)
		return errStalled
	}
	if err := p.noteOperation(ctx, &s, p.lastOperation); err != nil {
		return err
	}
	s.after, p.nodes = after, after
	s.trial, s.endsPaused = p.trial, p.isPaused
	if !s.trial.isRunning {
		p.operation = nil
	}
	s.settled = time.Now()
	s.events, err = p.recorder.takeEvents()
	if err == nil {
		p.steps = append(p.steps, s)
	}
	return err
}

func (p *player) send(ctx context.Context, s *step) (err error) {
	m := s.move
	if m.action == actSubmit {
		p.run, err = p.client.Submit(ctx, buildWorkflow(p.seed, p.root))
		return err
	}
	target := p.nodes[m.target].spec
	path := target.path()
	switch m.action {
	case actReturn:
		p.recorder.release(m.endings)
	case actSignal:
		if target.typ == typeApproval {
			return p.run.Approve(ctx, path, heddle.Decision{By: "operator"})
		}
		err = signal.Send(ctx, p.run, path, 1)
	case actReject:
		err = p.run.Reject(ctx, path, "rejected")
	case actRunNow:
		err = p.api.runNow(ctx, p.run.ID(), m.target)
	case actCancel:
		err = p.run.Cancel(ctx, path)
	case actRetry, actDownstream, actRecommended:
		_, err = p.run.Retry(ctx, heddle.RetryOptions{
			Path: path, Downstream: m.action == actDownstream, Recommended: m.action == actRecommended, Despite: m.despite, IncludeOmitted: m.includesOmitted,
		})
	case actRetryNodes:
		s.refused, err = p.api.retryNodes(ctx, p.run.ID(), m)
	case actRetryIDs, actRetryFilter, actBulkRecommended:
		err = p.startOperation(ctx, m)
	case actCancelFilter:
		p.operation, err = p.client.CancelJobs(ctx, heddle.JobFilter{WorkflowID: p.run.ID(), Kind: jobKind.Name(), Batch: m.target})
	case actRace:
		err = p.sendRace(ctx, s)
	case actStopTrial:
		err = p.operation.Stop(ctx)
	case actRerun:
		err = p.sendRerun(ctx, m, path)
	case actMove:
		p.operation, err = p.client.MoveJobs(ctx, heddle.JobFilter{WorkflowID: p.run.ID()}, heddle.Move{Priority: m.priority})
	case actDismiss:
		if m.skips {
			return p.sendSkip(ctx, m, path)
		}
		if m.isSearch() {
			return p.startOperation(ctx, m)
		}
		var result any
		if target.isWork() {
			result = dismissedResult
		}
		err = p.run.Dismiss(ctx, path, result, "done by hand", heddle.DismissOptions{Despite: m.despite})
	case actGiveUp:
		err = p.run.GiveUp(ctx, path)
	case actPause:
		p.isPaused = true // until the engine reports otherwise
		err = p.run.Pause(ctx)
	case actResume:
		err = p.run.Resume(ctx)
	}
	return err
}

// hasLostAttempt reports whether the engine took a job away from the worker, or lost its response. Such a job may run twice.
func (p *player) hasLostAttempt(ctx context.Context) bool {
	if p.run == nil {
		return false
	}
	for _, err := range p.client.Jobs(ctx, heddle.JobFilter{WorkflowID: p.run.ID(), CutOff: true}) {
		if err == nil {
			return true
		}
	}
	return false
}

package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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
		err = p.playMove(ctx, draw())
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
	triesRecommended := p.chance(50)
	for range maxRecoveryMoves {
		next, found := p.recoveryMove()
		if !found {
			status, err := p.run.Get(ctx)
			if err != nil || status.Outcome()&(heddle.Succeeded|heddle.Skipped) != 0 {
				p.status = status
				return err
			}
			if last := p.steps[len(p.steps)-1]; last.action == actRetry && last.target == rootNumber && last.refusal != nil {
				break
			}
			next = move{action: actRetry}
			if triesRecommended {
				next.action, triesRecommended = actRecommended, false
			}
		}
		if err := p.playMove(ctx, next); err != nil {
			return err
		}
	}
	p.stall = "retries after the outage do not make the run succeed"
	return errStalled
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
	if p.operation != nil || m.action.startsOperation() || slices.ContainsFunc(m.commands, func(s step) bool { return s.action.startsOperation() }) {
		p.operationSlots <- struct{}{}
		defer func() { <-p.operationSlots }()
	}
	s := step{move: m, began: time.Now()}
	if err := p.send(ctx, &s); errors.Is(err, heddle.ErrRefused) {
		s.refusal, s.after, s.endsPaused = err, p.nodes, p.isPaused // if the command had an effect anyway, the next listing shows it
		p.steps = append(p.steps, s)
		return nil
	} else if err != nil {
		return fmt.Errorf("%s %s: %w", m.action, p.nodes.label(m.target), err)
	}
	after, err := p.settle(ctx)
	if err != nil {
		p.stall = fmt.Sprintf("the run does not settle after the next move, %s %s %v: %v", m.action, p.nodes.label(m.target), m.endings, err)
		return errStalled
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
	case actRetry, actDownstream:
		_, err = p.run.Retry(ctx, heddle.RetryOptions{Path: path, Downstream: m.action == actDownstream})
	case actRecommended:
		_, err = p.run.Retry(ctx, heddle.RetryOptions{Recommended: true})
	case actRetryNodes:
		s.refused, err = p.api.retryNodes(ctx, p.run.ID(), m.selected)
	case actRetryIDs, actRetryFilter, actBulkRecommended:
		err = p.startOperation(ctx, m)
	case actCancelFilter:
		p.operation, err = p.client.CancelJobs(ctx, heddle.JobFilter{WorkflowID: p.run.ID(), Kind: jobKind.Name(), Batch: m.target})
	case actRace:
		err = p.sendRace(ctx, s)
	case actStopTrial:
		err = p.operation.Stop(ctx)
	case actRerun:
		_, err = p.run.Rerun(ctx, path)
	case actDismiss:
		var result any
		if target.isWork() {
			result = dismissedResult
		}
		err = p.run.Dismiss(ctx, path, result, "done by hand")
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

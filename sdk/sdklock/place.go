package sdklock

import (
	"fmt"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// Place is a permit that a flow holds on a lock. Like a Future, it is valid only during the replay that created it.
type Place struct {
	flow  *heddle.Flow
	round *round.Round
	call  string // the name of the first claim, from which those of the other calls derive
	claim claim

	// ticket is that of the last claim that has got the place, or empty.
	ticket   string
	released bool
}

// Release releases the place to the next waiting flow. It returns immediately, even if children are still running.
// Further calls have no effect.
//
// If you do not call Release, the flow holds the lock until it finishes, including while its undo functions run. A flow
// that returns Again before calling Release becomes stuck.
func (p *Place) Release() {
	if p.released {
		return
	}
	changed.Tell(p.flow, p.claim.KeeperKey, change{Release: p.ticket}, heddle.TellOptions{Name: round.ReleaseCall(p.call)})
	p.round.EndHold(p.call)
	p.released = true
}

// await returns nil once the flow has the place. That takes one claim, and one more after each retry of the flow.
func (p *Place) await() error {
	call := p.call
	for number := 2; ; number++ {
		answer, err := p.runClaim(call)
		switch {
		case answer.KeeperKey != "" && answer.KeeperKey != p.claim.KeeperKey:
			p.round.ExitStuck("the call %q requested a different lock key on replay; restore the old code or, if you loop over a map, sort its keys", p.call)
		case answer.Busy:
			busy := fmt.Errorf("%s: %w", p.call, ErrBusy)
			p.round.NoteBusy(call, busy)
			return busy
		case err == nil:
			p.ticket = answer.Ticket
		}
		next := fmt.Sprintf("%s (%d)", p.call, number)
		if p.round.HasCall(next) || p.mustClaimAgain(call) {
			call = next
			continue
		}
		if p.ticket == "" {
			return err
		}
		// An earlier round has gone on with the place, so this one must not take the branch for an error.
		if err != nil && !p.round.IsHalted() {
			p.round.ExitStuck("the flow could not reacquire its lock after a retry: %v; retry the flow from the call %q", err, call)
		}
		return nil
	}
}

// mustClaimAgain reports whether the flow was retried after its last claim, and still needs the place.
func (p *Place) mustClaimAgain(lastClaim string) bool {
	if !p.round.GoesOnAfterRetry(lastClaim) {
		return false
	}
	if p.ticket != "" {
		return !p.round.HasCall(round.ReleaseCall(p.call))
	}
	return !p.round.IsPastThisLine() // otherwise the function has handled the error
}

// runClaim runs the child that asks the keeper.
func (p *Place) runClaim(call string) (answer claimAnswer, err error) {
	args := p.claim
	run := func() {
		child := claimKind.Start(p.flow, args, heddle.JobOptions{Name: call, Queue: args.Queue})
		// A claim that a retry brought back could find a grant in its mailbox that the keeper has long taken back.
		p.round.SpareFromRetry(call)
		answer, err = child.Get()
	}
	if p.ticket == "" {
		run()
	} else {
		args.Limit = 0 // the function has gone on with the place, so it cannot give up any more
		p.round.Renew(run)
	}
	return answer, err
}

package sdklock

import (
	"errors"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A flow asks the keeper through a child, its claim. So a lock puts nothing into its mailbox, and does not
// come between a Receive and its Reply. Open flows have stored the calls and values of this file and of keeper.go,
// so a change has to follow docs/changing-flows.md.

var (
	claimKind = heddle.NewFlowKind[claim, claimAnswer](strings.TrimPrefix(builtin.ClaimKind, flow.Prefix))
	granted   = heddle.NewSignal[heddle.None](builtin.GrantedSignal)
)

// tellPlacesAfter is how long a claim waits in the line before it tells the keeper its number of places.
const tellPlacesAfter = 5 * time.Second

// claim is the arguments of the child that asks for a place. Engines read KeeperKey, to show people the lock.
type claim struct {
	KeeperKey string
	Queue     string
	Places    int
	Limit     time.Duration // 0: none
	Holder    string        // the address of the flow that wants the place
	// MayHold is true if the keeper may still count the holder, which must then not wait behind itself.
	MayHold bool
}

// claimAnswer is the result of that child. Its zero value, which a preview guesses, counts as a place.
type claimAnswer struct {
	KeeperKey string
	Busy      bool
	Ticket    string
}

// claimPlace asks the keeper for a place, and waits for it. If the keeper ends first, it asks the next one.
func claimPlace(f *heddle.Flow, c claim) (claimAnswer, error) {
	asked := request{Ticket: f.Address(), Holder: c.Holder, Places: c.Places, MayGiveUp: c.Limit > 0}
	if c.MayHold {
		_, err := changed.Tell(f, c.KeeperKey, change{TakeOver: &asked}).Get()
		if err != nil && !errors.Is(err, heddle.ErrNotFound) {
			return claimAnswer{}, err
		}
	}
	newKeeper := keeperKind.Job(keeperState{}, heddle.JobOptions{Unique: c.KeeperKey, Queue: c.Queue})
	var timeIsUp []heddle.Event
	if asked.MayGiveUp {
		timeIsUp = append(timeIsUp, heddle.Until(f.Now().Add(c.Limit)))
	}
	grantedOr := func(other heddle.Event) []heddle.Event { return append([]heddle.Event{granted, other}, timeIsUp...) }
	answerAfter := func(event heddle.Event) claimAnswer {
		if event != granted {
			return claimAnswer{KeeperKey: c.KeeperKey, Busy: true}
		}
		granted.Receive(f)
		return claimAnswer{KeeperKey: c.KeeperKey, Ticket: asked.Ticket}
	}
	mustTellPlaces := c.Places > 1 && f.Since("tells places")
	for {
		// An earlier message may bring the place while this one is delayed. A full line would then be waiting for this claim.
		told := requested.TellOrStart(f, newKeeper, asked)
		if event := f.First("in line", grantedOr(told)...); event != told {
			told.Cancel()
			return answerAfter(event), nil
		}
		keeperAddress, err := told.Get()
		if err != nil {
			return claimAnswer{}, err
		}
		keeperEnded := heddle.Await[heddle.None](f, heddle.Ended(keeperAddress))
		if mustTellPlaces {
			mustTellPlaces = false
			// The keeper reads no request while its places are taken, so it would not learn that a release has added some.
			waited := heddle.For(tellPlacesAfter)
			if f.First("place at once", append(grantedOr(keeperEnded), waited)...) == waited {
				_, _ = changed.Tell(f, c.KeeperKey, change{InLine: &asked}).Get() // without it, the claim only waits longer
			}
		}
		if event := f.First("place", grantedOr(keeperEnded)...); event != keeperEnded {
			return answerAfter(event), nil
		}
		if _, err := keeperEnded.Get(); errors.Is(err, heddle.ErrDenied) {
			return claimAnswer{}, err
		}
	}
}

package rig

import (
	"context"
	"errors"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdklock"
)

const (
	// CrewSize is how many members a Crew detaches, and OrdersPerMember how many messages it tells each.
	CrewSize        = 3
	OrdersPerMember = 3
)

var (
	// Crew is a flow that detaches its members, tells each the orders 0, 1, 2, and awaits them. It returns the ids of
	// their runs. The members take turns at a lock with as many places as the argument says.
	Crew = heddle.NewFlowKind[int, []string]("crew", soonAgain)
	// Debrief is a job that does nothing.
	Debrief = heddle.NewKind[heddle.None, heddle.None]("crew.debrief", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 100, Backoff: heddle.Fixed, Initial: 100 * time.Millisecond}})

	crewMember = heddle.NewFlowKind[memberArgs, heddle.None]("crew.member", soonAgain)
	orders     = heddle.NewSignal[int]("order")

	soonAgain = heddle.JobOptions{Retry: &heddle.Retry{Backoff: heddle.Fixed, Initial: 100 * time.Millisecond}}
)

type memberArgs struct {
	Number, Places int
	Key            string
}

// Shift is what a member of a Crew publishes. It had a place from Began until Ended, by the clock of the machine.
type Shift struct {
	Orders       []int
	Key          string
	Places       int
	Began, Ended time.Time
}

func handleCrew(w *heddle.Worker) {
	sdklock.Register(w)
	Crew.Resident().Handle(w, leadCrew)
	crewMember.Do(w, workShift)
	Debrief.Do(w, func(context.Context, heddle.None) error { return nil })
}

func leadCrew(f *heddle.Flow, places int) (members []string, err error) {
	// The key changes with the time, so that a keeper whose worker was killed does not hold up all later crews.
	key := fmt.Sprint(places, " at ", f.Now().Truncate(5*time.Second).Unix())
	for number := range CrewSize {
		id, err := crewMember.Detach(f, memberArgs{number, places, key})
		if err != nil {
			return nil, err
		}
		members = append(members, id)
	}
	for order := range OrdersPerMember {
		for _, id := range members {
			orders.TellAt(f, id, order)
		}
	}
	for _, id := range members {
		_, _ = crewMember.Await(f, id).Get() // one of them fails
	}
	return members, nil
}

// workShift gives up its place in one of three ways: by Release, by a failure, or by its success.
func workShift(f *heddle.Flow, member memberArgs) error {
	shift := Shift{Key: member.Key, Places: member.Places}
	f.Publish(&shift)
	for range OrdersPerMember {
		shift.Orders = append(shift.Orders, orders.Receive(f))
	}
	place, err := sdklock.New("shifts", member.Places).Acquire(f, member.Key)
	if err != nil {
		return err
	}
	now := func(context.Context) (time.Time, error) { return time.Now(), nil }
	shift.Began, _ = heddle.RunStep(f, "begin", now)
	f.Sleep("work", 100*time.Millisecond)
	shift.Ended, _ = heddle.RunStep(f, "end", now)
	switch member.Number {
	case 0:
		place.Release()
		f.Sleep("rest", 100*time.Millisecond)
	case 1:
		return errors.New("it fails with its place")
	}
	return nil
}

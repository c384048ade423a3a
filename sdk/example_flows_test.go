package heddle_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// This flow sends an email, waits up to three days for a click, and sends one of two follow-ups.
func ExampleFlowKind() {
	welcome := heddle.NewFlowKind[string, heddle.None]("welcome").Versioned()
	send := heddle.NewKind[string, heddle.None]("send").Versioned()
	clicked := heddle.NewSignal[heddle.None]("clicked").Versioned()

	e := sdktest.New(t) // in a program: a heddle.Worker and a heddle.Client
	send.Do(e, func(_ context.Context, text string) error {
		fmt.Println(text)
		return nil
	})
	welcome.Do(e, func(f *heddle.Flow, name string) error {
		if _, err := send.Run(f, "Welcome, "+name); err != nil {
			return err
		}
		text := "Your guide is still waiting, "
		if _, ok := clicked.ReceiveWithin(f, 72*time.Hour); ok {
			text = "Here are five tips, "
		}
		_, err := send.Run(f, text+name)
		return err
	})

	ada := e.Submit(welcome.Job("Ada"))
	e.Advance(time.Hour)
	e.Submit(welcome.Job("Grace"))
	e.Advance(time.Hour)
	_ = sdktest.Post(ada, clicked, heddle.None{}) // in a program: clicked.Post
	e.Advance(72 * time.Hour)
	// Output:
	// Welcome, Ada
	// Welcome, Grace
	// Here are five tips, Ada
	// Your guide is still waiting, Grace
}

// The flight is sold out, so the flow releases whatever it has booked.
func ExampleFlow_Undo() {
	trip := heddle.NewFlowKind[string, heddle.None]("trip").Versioned()
	book := heddle.NewKind[string, heddle.None]("book").Versioned()
	release := heddle.NewKind[string, heddle.None]("release").Versioned()

	e := sdktest.New(t)
	book.Do(e, func(_ context.Context, what string) error {
		if what == "flight" {
			return heddle.NoRetry(errors.New("sold out"))
		}
		fmt.Println("booked:", what)
		return nil
	})
	release.Do(e, func(_ context.Context, what string) error {
		fmt.Println("released:", what)
		return nil
	})
	trip.Do(e, func(f *heddle.Flow, _ string) error {
		for _, what := range []string{"room", "flight"} {
			f.Undo(func() error { // register first, because a failed call may still have taken effect
				_, err := release.Run(f, what)
				return err
			})
			if _, err := book.Run(f, what); err != nil {
				return err
			}
		}
		return nil
	})

	run := e.Submit(trip.Job("Lyon"))
	e.Drain()
	fmt.Println(run.Error(""))
	// Output:
	// booked: room
	// released: flight
	// released: room
	// book#2 failed: sold out
}

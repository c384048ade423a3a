package sdktest_test

import (
	"errors"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// As on an engine, the mistake of one sender holds up nobody else.
func TestAMessageOfTheWrongTypeIsRejected(t *testing.T) {
	e := sdktest.New(t)
	list, right, wrong := heddle.NewFlowKind[heddle.None, string]("list"), heddle.NewSignal[string]("item"), heddle.NewSignal[int]("item")
	list.Handle(e, func(f *heddle.Flow, _ heddle.None) (string, error) { return right.Receive(f), nil })
	run := e.Submit(list.Job(heddle.None{}))
	if err := sdktest.Post(run, wrong, 1, heddle.PostOptions{Reply: new(int)}); !errors.Is(err, heddle.ErrRejected) {
		t.Errorf("the sender learns: %v", err)
	}
	if err := sdktest.Post(run, right, "tea"); err != nil {
		t.Fatal(err)
	}
	e.Drain()
	if got := sdktest.Result(run, list, ""); got != "tea" {
		t.Errorf("the flow has received %q", got)
	}
}

// A message that is left unread starts another run only if the key has become free.
func TestAnUnreadMessageRespectsUniqueFor(t *testing.T) {
	checkout, payment := heddle.NewFlowKind[bool, heddle.None]("checkout"), heddle.NewSignal[int]("payment")
	for name, c := range map[string]struct {
		fails, frees bool
		received     int
	}{"paid": {received: 1}, "paid, and freed on failure": {false, true, 1}, "failed": {true, false, 1}, "failed and freed": {true, true, 2}} {
		e, received := sdktest.New(t), map[int]bool{}
		checkout.Do(e, func(f *heddle.Flow, fails bool) error {
			received[payment.Receive(f)] = true
			if fails {
				return errors.New("declined")
			}
			return nil
		})
		for n := range 2 {
			if _, err := sdktest.PostOrStart(e, payment, checkout.Job(c.fails, heddle.JobOptions{Unique: "7", UniqueFor: time.Hour, FreeOnFailure: c.frees}), n); err != nil {
				t.Fatal(err)
			}
		}
		e.Drain()
		if len(received) != c.received {
			t.Errorf("%s: %d messages were received, want %d", name, len(received), c.received)
		}
	}
}

package admin

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// The flows of a shop, and their signals. An order goes as its name says.
var (
	shopSell      = heddle.NewFlowKind[string, heddle.None]("sell")
	shopReturn    = heddle.NewFlowKind[string, heddle.None]("return", heddle.JobOptions{Retry: &heddle.Retry{Backoff: heddle.Fixed, Initial: time.Hour}})
	shopSubscribe = heddle.NewFlowKind[int, heddle.None]("subscribe")
	shopTrip      = heddle.NewFlowKind[string, heddle.None]("trip")
	shopRoom      = heddle.NewFlowKind[string, heddle.None]("room")
	shopPacked    = heddle.NewSignal[heddle.None]("packed")
	shopConfirmed = heddle.NewSignal[string]("confirmed")
)

// shop is a site with a worker for those flows.
type shop struct {
	*site
	// mended is set once the providers work again, and deployed once the code of returns does.
	mended, deployed atomic.Bool

	mu sync.Mutex
	// done counts the jobs that have succeeded, by kind and order.
	done map[string]int
}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{site: newSite(t), done: map[string]int{}}
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	s.handleOrders(w)
	shopReturn.Do(w, func(*heddle.Flow, string) error {
		if !s.deployed.Load() {
			panic("no such reason")
		}
		return nil
	})
	shopSubscribe.Do(w, func(f *heddle.Flow, paid int) error {
		if paid < 3 {
			return shopSubscribe.Again(paid + 1)
		}
		f.Sleep("a month", 30*24*time.Hour)
		return nil
	})
	shopTrip.Do(w, func(f *heddle.Flow, city string) error {
		_, err := shopRoom.Run(f, city)
		return err
	})
	shopRoom.Do(w, func(f *heddle.Flow, _ string) error {
		shopConfirmed.Receive(f)
		return nil
	})
	s.works(w)
	return s
}

// handleOrders handles a saga. An order with "island" in its name cannot be shipped, and one with "bank" cannot be
// refunded. The label of one with "label" keeps failing, and the card of one with "card" is declined.
func (s *shop) handleOrders(w *heddle.Worker) {
	job := func(name string, faults map[string]string) heddle.Kind[string, string] {
		kind := heddle.NewKind[string, string](name, heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
		kind.Handle(w, func(_ context.Context, order string) (string, error) {
			for word, fault := range faults {
				if strings.Contains(order, word) && !s.mended.Load() {
					return "", errors.New(fault)
				}
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.done[name+" "+order]++
			return name + " of " + order, nil
		})
		return kind
	}
	pay, invoice := job("pay", map[string]string{"card": "the card was declined"}), job("invoice", nil)
	refund := job("refund", map[string]string{"bank": "the bank is closed"})
	ship := job("ship", map[string]string{"island": "no carrier goes there", "label": "the printer is offline"})
	shopSell.Do(w, func(f *heddle.Flow, order string) error {
		if _, declined := pay.Run(f, order); declined != nil {
			_, err := invoice.Run(f, order)
			return err
		}
		f.Undo(func() error {
			_, err := refund.Run(f, order)
			return err
		})
		shopPacked.Receive(f)
		var patient heddle.JobOptions
		if strings.Contains(order, "label") {
			patient.Retry = &heddle.Retry{Attempts: 5, Backoff: heddle.Fixed, Initial: time.Hour}
		}
		_, err := ship.Run(f, order, patient)
		return err
	})
}

// order submits an order under its name as its unique key.
func (s *shop) order(name string) *heddle.Run {
	s.t.Helper()
	return s.submit(shopSell.Job(name, heddle.JobOptions{Unique: name}))
}

// packedOrder submits an order, and tells it that it was packed.
func (s *shop) packedOrder(name string) *heddle.Run {
	s.t.Helper()
	run := s.order(name)
	if err := shopPacked.Post(s.t.Context(), run, heddle.None{}); err != nil {
		s.t.Fatal(err)
	}
	return run
}

// did checks how often a job has succeeded, as in "refund order-7".
func (s *shop) did(job string, want int) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := s.done[job]; got != want {
		s.t.Errorf("%s was done %d times, want %d", job, got, want)
	}
}

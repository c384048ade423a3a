package sdk

import (
	"errors"
	"strings"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// The mistake of one sender holds up nobody else, and First does not announce a message that Receive cannot take.
func TestAMessageOfTheWrongTypeIsRejected(t *testing.T) {
	p := openShared(t)
	list, wrong := heddle.NewFlowKind[heddle.None, string]("senders.list"), heddle.NewSignal[int]("item")
	run := p.submit(list.Job(heddle.None{}))
	if err := errors.Join(wrong.Post(p.ctx, run, 1), item.Post(p.ctx, run, "tea"), wrong.Post(p.ctx, run, 2)); err != nil {
		t.Fatal(err)
	}
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		list.Handle(w, func(f *heddle.Flow, _ heddle.None) (items string, _ error) {
			for f.First("next", item, leave) == heddle.Event(item) {
				items += item.Receive(f)
			}
			return items, nil
		})
	})
	err := wrong.Post(p.ctx, run, 3, heddle.PostOptions{Reply: new(int)})
	if !errors.Is(err, heddle.ErrRejected) || !strings.Contains(err.Error(), `does not fit the Go type of the signal "item"`) {
		t.Errorf("the sender learns: %v", err)
	}
	if err := leave.Post(p.ctx, run, heddle.None{}); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
	if got, err := list.ResultOf(p.ctx, run, ""); got != "tea" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	if len(p.log.with("rejected a message")) < 3 {
		t.Error("the worker does not warn of each")
	}
}

// A message that is left unread starts another run only if the key has become free.
func TestAnUnreadMessageRespectsUniqueFor(t *testing.T) {
	p := open(t)
	checkout := heddle.NewFlowKind[bool, heddle.None]("senders.checkout")
	cases := map[string]struct{ fails, frees, again bool }{
		"paid": {}, "paid, and freed on failure": {frees: true}, "failed": {fails: true}, "failed and freed": {true, true, true},
	}
	runs := map[string]*heddle.Run{}
	for key, c := range cases {
		job := checkout.Job(c.fails, heddle.JobOptions{Unique: key, UniqueFor: limit, FreeOnFailure: c.frees})
		for range 2 {
			run, err := item.PostOrStart(p.ctx, p.c, job, "pay")
			runs[key] = run
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		checkout.Do(w, func(f *heddle.Flow, fails bool) error {
			item.Receive(f)
			if fails {
				return errors.New("declined")
			}
			return nil
		})
	})
	for key, c := range cases {
		if _, err := runs[key].Wait(p.ctx); err != nil {
			t.Fatal(err)
		}
		if last, err := p.c.Find(p.ctx, key); err != nil || (last.ID() != runs[key].ID()) != c.again {
			t.Errorf("%s: %v; want another run: %v", key, err, c.again)
		}
	}
}

package heddle

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestWaitMistakes(t *testing.T) {
	paid := NewSignal[int]("order.paid")
	for want, add := range map[string]func(*Workflow){
		"signal: empty; give NewSignal a name":                             func(w *Workflow) { w.Add(NewSignal[int]("").Wait(0)) },
		`signal "order.paid": limit -1s: must not be negative`:             func(w *Workflow) { w.Add(paid.Wait(-time.Second)) },
		"a wait node does not run on a worker, so it can only have a Name": func(w *Workflow) { w.Add(paid.Wait(0, JobOptions{Name: "a", Queue: "mail"})) },
		"sleep for 0s: must be longer than 0s":                             func(w *Workflow) { w.Sleep(0) },
		`two nodes are named "a"; names must be unique within a batch`:     func(w *Workflow) { w.Sleep(1, JobOptions{Name: "a"}); w.Sleep(1, JobOptions{Name: "a"}) },
		"a unique key or its options are set, but only a workflow":         func(w *Workflow) { w.Add(NewKind[int, int]("k").Job(1, JobOptions{Unique: "k"})) },
		"sleep until: the time is not set":                                 func(w *Workflow) { w.SleepUntil(time.Time{}) },
	} {
		w := NewWorkflow("w")
		add(w)
		if _, _, err := Encode(context.Background(), nil, w); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v\nwant %s", err, want)
		}
	}
	if _, _, err := Encode(context.Background(), nil, paid.Wait(0)); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "add it to a workflow") {
		t.Errorf("on its own: %v", err)
	}
}

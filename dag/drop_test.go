package dag_test

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// Among random events, and with cascades: counters hold after a Drop, and a dropped node stays
// skipped whatever is retried without Downstream. A running job is replaced, and cannot fail any more.
func TestDrop(t *testing.T) { check(t, staysDropped) }

func staysDropped(intn intn) error {
	g := dagtest.Random(intn, full)
	sim, err := dagtest.New(&g, int32(intn(3)))
	if err != nil {
		return err
	}
	dropped := map[dag.ID]bool{}
	replaced := map[dag.ID]bool{}
	var log []string
	for range 4 + intn(24) {
		event, start := randomEvent(intn, sim)
		if start != 0 {
			if err := sim.Start(start); err != nil {
				return err
			}
			continue
		}
		if intn(4) == 0 {
			event = dag.Event{Kind: dag.Drop}
			for _, n := range sim.Nodes() {
				if intn(3) == 0 {
					event.Members = append(event.Members, n.ID)
				}
			}
		}
		event.Downstream = false
		log = append(log, fmt.Sprintf("%+v", event))
		for _, id := range event.Members {
			n := sim.Node(id)
			isCancelled := false
			for b := n.Batch; b != dag.NoBatch; b = sim.Node(b).Batch {
				isCancelled = isCancelled || sim.Node(b).Cancelled
			}
			if !n.IsBatch && !isCancelled {
				replaced[id] = true
				dropped[id] = dropped[id] || !n.Running && n.Outcome != dag.Succeeded
			}
		}
		if _, err := sim.Apply(event); err != nil && event.Kind == dag.Drop {
			return err
		}
		if intn(2) == 0 && len(sim.Cascades()) > 0 {
			continue
		}
		if err := sim.Drain(1 + intn(3)); err != nil {
			return err
		}
		if err := sim.Check(); err != nil {
			return fmt.Errorf("%w\n%v\n%+v", err, log, g)
		}
		for id := range replaced {
			if n := sim.Node(id); !n.Replaced || !n.Running && n.Outcome&(dag.Succeeded|dag.Skipped) == 0 {
				return fmt.Errorf("replaced, but %+v\n%v\n%+v", n, log, g)
			}
		}
		for id, is := range dropped {
			if n := sim.Node(id); is && (n.State != dag.Ended || n.Outcome != dag.Skipped) {
				return fmt.Errorf("dropped, but %+v\n%v\n%+v", n, log, g)
			}
		}
	}
	return finishRun(intn, sim)
}

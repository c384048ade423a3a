package sdktest_test

import (
	"context"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A flow without an Undo behaves exactly like one whose Undo is below the interrupted payment. The second keeps the money,
// so both need the mark, even if they are versioned.
func TestAVersionedFlowWithoutUndoIsMarkedAfterAnInterruptedPayment(t *testing.T) {
	for name, hasLateUndo := range map[string]bool{"no Undo": false, "an Undo below the payment": true} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			d.kind = d.kind.Versioned()
			charged := 0
			pay.Handle(d, func(ctx context.Context, cents int) (string, error) {
				charged += cents
				d.run.Cancel()
				return "", ctx.Err()
			})
			d.deploy(func(f *heddle.Flow, _ int) error {
				if _, err := pay.Run(f, 1000); err != nil {
					return err
				}
				if hasLateUndo {
					f.Undo(func() error { return d.step(f, "refund") })
				}
				return nil
			})
			const noSteps = ""
			d.hasEnded(heddle.Cancelled, heddle.MarkUnsure, noSteps)
			if charged != 1000 {
				t.Errorf("%d cents were charged, want 1000", charged)
			}
		})
	}
}

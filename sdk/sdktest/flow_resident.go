package sdktest

import (
	"context"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

var _ round.ResidentBackend = backend{}

// Residents returns the functions of resident flows that are waiting.
func (b backend) Residents() *round.Residents { return &b.r.e.residents }

// ReadCallsAt leaves out the calls that an engine would.
func (b backend) ReadCallsAt(ctx context.Context, places []int32) (*heddlev1.FlowState, error) {
	state, err := b.ReadCalls(ctx)
	state.Calls = slices.DeleteFunc(state.Calls, func(c *heddlev1.Call) bool {
		index, isSelected := slices.BinarySearch(places, c.GetPlace())
		return !isSelected && index < len(places)
	})
	return state, err
}

// dropResidents ends the waiting functions. The engine must not be locked, because their deferred functions may use it.
func (e *Engine) dropResidents() { e.residents.DropAll(context.Background()) }

// dropResidentsAfterTest keeps the goroutines of waiting functions from outliving the test.
func (e *Engine) dropResidentsAfterTest() {
	if e.residents.Len() > 0 {
		e.addCleanup.Do(func() { e.t.Cleanup(e.dropResidents) })
	}
}

package round

import (
	"errors"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
)

// StartAwait is Start for a call that waits for another run. If the call is new and the engines are too old to store it, the flow is stuck.
func (r *Round) StartAwait(wait ChildSpec) *Call {
	if !r.enginesHave(ability.Together) {
		wait.BuildNode = func(string, bool) (*heddlev1.Graph, error) {
			return nil, errors.New("it needs engines that support Await; upgrade all engines in the cluster")
		}
	}
	return r.Start(wait)
}

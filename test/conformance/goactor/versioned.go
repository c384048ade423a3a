package goactor

import (
	"context"

	heddle "github.com/heddle-io/heddle/sdk"
)

// versionedName is the name of the versioned job, flow and signal.
const versionedName = "versioned"

// knownNames has the names that they list in each release.
var knownNames = [][]string{{}, {"change", "note"}}

// record is the arguments of the versioned job, and the value of the versioned signal.
type record struct {
	ID int `json:"id"`
}

// handlersByRelease collects a handler of each kind for each release, because a worker takes only one.
type handlersByRelease map[string][]heddle.HandlerFunc

func (h handlersByRelease) Register(kind string, handler heddle.HandlerFunc) {
	h[kind] = append(h[kind], handler)
}

// handleVersioned registers handlers whose declarations change with the command deploy.
func (a *actor) handleVersioned() {
	handlers := handlersByRelease{}
	for _, known := range knownNames {
		job := heddle.NewKind[record, int](versionedName).Versioned(known...)
		job.Handle(handlers, func(_ context.Context, args record) (int, error) { return args.ID, nil })
		flow := heddle.NewFlowKind[script, result](versionedName).Versioned(known...)
		flow.Handle(handlers, a.flowFunction(flow))
	}
	for kind, releases := range handlers {
		a.worker.Register(kind, func(ctx context.Context, args []byte) ([]byte, error) { return releases[a.release.Load()](ctx, args) })
	}
}

func (r *round) receiveVersioned() record {
	return heddle.NewSignal[record](versionedName).Versioned(knownNames[r.release.Load()]...).Receive(r.flow)
}

package outofdate

import (
	"context"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxBehind bounds Forecast.Behind.
const maxBehind = 20

// Repair says, by node number, what a retry, rerun or dismissal is about to do. It must not have been written yet.
type Repair map[int32]Effect

// Effect is what a repair does to one node, assuming that all repeated work succeeds.
type Effect struct {
	// Succeeds is true if the node is reset, and then gets a new result.
	Succeeds bool
	// IsUnfinished is true if the reset node has yet to finish. A dismissal can finish a job and its batches at once.
	IsUnfinished bool
	// IsRunning is true if a worker has the job, or may have it.
	IsRunning bool
	// DiscardsWork is true if nothing that the node has done so far counts afterwards.
	DiscardsWork bool
	// IsHeldBack is true if the node has to wait for the repaired work.
	IsHeldBack bool
	// HasChildren is as in dag.Node.
	HasChildren bool
}

// keepsResult reports whether a reader has a result that includes its work so far, or will have one after the repair.
func (r Repair) keepsResult(reader db.ReadersOfRow) bool {
	effect := r[reader.Node]
	return !effect.DiscardsWork && (reader.HasResult || effect.Succeeds || r != nil && reader.IsOpen)
}

// startsBeforeChange reports whether a reader that is due or running starts before its source has the new result.
func (r Repair) startsBeforeChange(reader db.ReadersOfRow) bool {
	effect := r[reader.Node]
	return !effect.IsHeldBack && (effect.IsRunning || r[reader.Source].IsUnfinished)
}

// Forecast says what a repair leaves out of date if its jobs succeed.
type Forecast struct {
	// Caused are the nodes that Find will list because of this repair.
	Caused []Node
	// Earlier are the nodes that are out of date already, and remain so.
	Earlier []Node
	// Behind are the first few nodes that have yet to run, and will get results from one of those nodes.
	Behind []Node
	// More is true if the search reached one of its limits.
	More bool
}

// Predict returns the forecast for a repair of a run.
func Predict(ctx context.Context, q *db.Queries, limits *thresholds.Reads, run uid.Workflow, repair Repair) (f Forecast, err error) {
	s := &search{q: q, limits: limits, run: run, repair: repair, caused: map[int32]bool{}}
	outOfDate, err := s.findNodes(ctx)
	if err != nil || len(outOfDate) == 0 {
		return Forecast{More: s.more}, err
	}
	params := db.WorkDownstreamOfParams{ID: run, MaxRows: limits.OutOfDateRows}
	for _, n := range outOfDate {
		params.Nodes = append(params.Nodes, n.Node)
		if s.caused[n.Node] {
			f.Caused = append(f.Caused, n)
		} else {
			f.Earlier = append(f.Earlier, n)
		}
	}
	downstream, err := q.WorkDownstreamOf(ctx, params)
	if err != nil {
		return Forecast{}, err
	}
	s.noteLimit(len(downstream), limits.OutOfDateRows)
	var behind []int32
	for _, n := range downstream {
		if (n.IsBlocked || repair[n.Node].Succeeds) && len(behind) < maxBehind {
			behind = append(behind, n.Node)
		}
	}
	f.More = s.more
	f.Behind, err = s.readPaths(ctx, behind)
	return f, err
}

package store

import (
	"cmp"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The store checks what a round writes against what its flow has stored, because any program may be a worker.

// queueHistories queues the read of the stored calls that the rounds would replace, or whose names they would repeat.
func (f *flush) queueHistories(tx *pipelinedTx, p *roundsPlan) {
	var q db.CallsInTheWayParams
	for k := range p.items {
		item := &f.items[p.items[k].index]
		if item.Round == nil || len(item.Round.Calls) == 0 {
			continue
		}
		p.items[k].history = flow.History{AtPlace: map[int32]*heddlev1.Call{}, PlaceOf: map[string]int32{}}
		for _, c := range item.Round.Calls {
			q.Ords, q.Ids, q.Nodes = append(q.Ords, int32(k)), append(q.Ids, item.Job.Workflow), append(q.Nodes, item.Job.Node)
			q.Places, q.Names = append(q.Places, c.Place), append(q.Names, c.UniqueName())
		}
	}
	if len(q.Ords) > 0 {
		queueQuery(tx, db.CallsInTheWayQuery, q.Ords, q.Ids, q.Nodes, q.Places, q.Names).forEach(func(row db.CallsInTheWayView) { p.items[row.Ord()].readHistory(row) })
	}
}

// readHistory takes a row of CallsInTheWay.
func (r *flowItem) readHistory(row db.CallsInTheWayView) {
	place, name, child, body, placeOfName := row.Place(), row.Name(), row.Child(), row.BodyNoCopy(), row.PlaceOfName()
	r.history.Count = row.Calls()
	if placeOfName >= 0 {
		r.history.PlaceOf[name] = placeOfName
	}
	if body == nil {
		return
	}
	stored, err := tables.DecodeCall(body, nil)
	stored.Node = child
	r.history.AtPlace[place] = stored
	r.replacedBytes += len(body)
	r.damaged = cmp.Or(r.damaged, err)
}

// checkWrite returns why a round may not be stored, or nil. An outdated round passes, since nothing of it is stored.
func (r *flowItem) checkWrite(in *model.Round, row *flowRow, life int32) error {
	if in == nil || len(in.Calls) == 0 || in.Writes != row.writes {
		return nil
	}
	if r.damaged != nil {
		return tables.Invalid("a stored call of the flow cannot be decoded: %v", r.damaged)
	}
	grown := bodyBytes(in) - r.replacedBytes
	if grown > 0 && int(row.callBytes)+grown > flow.StoredBytes {
		return tables.Invalid("round: the calls of the flow would have more than %d MiB; return Again earlier, or keep large values elsewhere", flow.StoredBytes>>20)
	}
	withNewNode := make(map[int32]bool, len(in.Nodes))
	for _, add := range in.Nodes {
		withNewNode[add.Place] = withNewNode[add.Place] || add.Into < 0
	}
	abandoned := make([]int32, len(in.Abandoned))
	for i, node := range in.Abandoned {
		abandoned[i] = int32(node)
	}
	r.history.Life = life
	if err := r.history.Check(in.CallMessages(), withNewNode, abandoned); err != nil {
		return tables.Invalid("round: %v", err)
	}
	return nil
}

// bodyBytes returns the size of the calls that a round writes.
func bodyBytes(in *model.Round) int {
	size := 0
	for _, c := range in.Calls {
		size += len(c.Body)
	}
	return size
}

package store

import (
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// flowDetails are new values for a flow's row in the table flows. A nil field keeps the stored value.
type flowDetails struct {
	published []byte
	tags      []byte // encoded FlowTags
	args      []byte // for the next lap of a flow that continues in place
	unreached *heddlev1.Places
	undos     *heddlev1.Undos
}

// flowDetailsParams are the arguments of SetFlowDetails. They may have each flow only once.
type flowDetailsParams db.SetFlowDetailsParams

// add adds a flow, unless its details change nothing.
func (p *flowDetailsParams) add(job uid.Job, d *flowDetails) {
	if d.published == nil && d.tags == nil && d.args == nil && d.unreached == nil && d.undos == nil {
		return
	}
	var unreached, undoPositions string
	if d.unreached != nil {
		unreached = arrayLiteral(d.unreached.GetPlaces())
	}
	if d.undos != nil {
		undoPositions = arrayLiteral(d.undos.GetPositions())
	}
	p.Ids = append(p.Ids, job.Workflow)
	p.Nodes = append(p.Nodes, job.Node)
	p.Published = append(p.Published, d.published)
	p.Tags = append(p.Tags, d.tags)
	p.Args = append(p.Args, d.args)
	p.Unreached = append(p.Unreached, unreached)
	p.Undos = append(p.Undos, d.undos.GetCount())
	p.UndoPositions = append(p.UndoPositions, undoPositions)
}

func (p *flowDetailsParams) queue(tx *pipelinedTx) {
	if len(p.Ids) > 0 {
		tx.queue(db.SetFlowDetailsSQL, p.Ids, p.Nodes, p.Published, p.Tags, p.Args, p.Unreached, p.Undos, p.UndoPositions)
	}
}

// arrayLiteral returns numbers in the text form of a Postgres array. A statement that needs an array for each row takes
// them like this, because nested arrays must all have the same length.
func arrayLiteral[N int32 | int64](numbers []N) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.FormatInt(int64(n), 10)
	}
	return "{" + strings.Join(texts, ",") + "}"
}

package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// outcomeOf is what an item writes into the history. A job that was told to
// cancel ends cancelled instead of failed; the statements see to that.
func outcomeOf(e model.Ending) dag.Outcome {
	switch e {
	case model.EndSucceeded:
		return dag.Succeeded
	case model.EndCancelled:
		return dag.Cancelled
	}
	return dag.Failed
}

// counts tells whether an ending counts as an attempt.
func counts(item *model.Finish) int16 {
	switch {
	case item.Route < 0:
		return 0
	case item.Ending == model.EndSucceeded:
		return 1
	case item.Ending == model.EndCancelled:
		return 0
	case item.WillRetry && item.Ending.Uncounted():
		return 0
	case !item.WillRetry && item.Worker == "":
		return 0
	}
	return 1
}

// ranMicros is how long an attempt ran; -1: not known.
func ranMicros(item *model.Finish) int64 {
	if item.Ran < 0 {
		return -1
	}
	return item.Ran.Microseconds()
}

// ends are the arguments of FinishLone and FinishNodes.
type ends db.FinishNodesParams

// room makes room for n ends, before the first.
func (p *ends) room(n int) {
	if p.Ids != nil {
		return
	}
	p.Ids, p.Nodes, p.Turns = make([]uid.Workflow, 0, n), make([]int32, 0, n), make([]int32, 0, n)
	p.Outcomes, p.Counted, p.Flags = make([]int16, 0, n), make([]int16, 0, n), make([]int32, 0, n)
	p.Agos, p.Rans, p.Workers = make([]int64, 0, n), make([]int64, 0, n), make([]string, 0, n)
	p.Results, p.Errors = make([][]byte, 0, n), make([]string, 0, n)
}

func (p *ends) add(item *model.Finish, big *db.PutResultsParams) {
	result, flags := item.Result, int32(0)
	if len(result) > tables.PayloadThreshold {
		big.Ids = append(big.Ids, item.Job.Workflow)
		big.Nodes = append(big.Nodes, item.Job.Node)
		big.Turns = append(big.Turns, item.Turn)
		big.Bodies = append(big.Bodies, result)
		result, flags = nil, tables.FlagResultInPayloads
	}
	if len(result) == 0 {
		result = nil
	}
	if item.CutOff && item.Ending != model.EndSucceeded {
		flags |= tables.FlagCutOff
	}
	ran := ranMicros(item)
	if item.Worker == "" {
		ran = -1 // it never started
	}
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.Nodes = append(p.Nodes, item.Job.Node)
	p.Turns = append(p.Turns, item.Turn)
	p.Outcomes = append(p.Outcomes, int16(outcomeOf(item.Ending)))
	p.Counted = append(p.Counted, counts(item))
	p.Flags = append(p.Flags, flags)
	p.Agos = append(p.Agos, max(0, item.Ago.Microseconds()))
	p.Rans = append(p.Rans, ran)
	p.Workers = append(p.Workers, item.Worker)
	p.Results = append(p.Results, result)
	p.Errors = append(p.Errors, item.Error)
}

func (p *ends) args() []any {
	return []any{p.Ids, p.Nodes, p.Turns, p.Outcomes, p.Counted, p.Flags, p.Agos, p.Rans, p.Workers, p.Results, p.Errors}
}

// alone returns the arguments of FinishLone.
func (p *ends) alone(writes []int32) []any { return append(p.args(), writes) }

// requeued are the arguments of RequeueJobs.
type requeued db.RequeueJobsParams

func (p *requeued) add(item *model.Finish) {
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.Nodes = append(p.Nodes, item.Job.Node)
	p.Turns = append(p.Turns, item.Turn)
	p.Lone = append(p.Lone, item.Batch < 0)
	p.Counted = append(p.Counted, counts(item))
	p.Hows = append(p.Hows, int16(item.Ending))
	p.Delays = append(p.Delays, max(0, item.Delay.Microseconds()))
	p.Waits = append(p.Waits, max(0, item.Wait.Microseconds()))
	p.Agos = append(p.Agos, max(0, item.Ago.Microseconds()))
	p.Rans = append(p.Rans, ranMicros(item))
	p.Workers = append(p.Workers, item.Worker)
	p.Errors = append(p.Errors, item.Error)
	p.CutOffs = append(p.CutOffs, item.CutOff && !isFlowItem(item)) // the flag of a flow is written with the rest of its row
}

func (p *requeued) args() []any {
	return []any{p.Ids, p.Nodes, p.Turns, p.Lone, p.Counted, p.Hows, p.Delays, p.Waits, p.Agos, p.Rans, p.Workers, p.Errors, p.CutOffs}
}

package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// finishParams are the arguments of FinishLone and FinishNodes, which move jobs to the history.
type finishParams db.FinishNodesParams

// reserve allocates space for n jobs, unless the first one has already been added.
func (p *finishParams) reserve(n int) {
	if p.Ids != nil {
		return
	}
	*p = finishParams{
		Ids:      make([]uid.Workflow, 0, n),
		Nodes:    make([]int32, 0, n),
		Turns:    make([]int32, 0, n),
		Outcomes: make([]int16, 0, n),
		Counted:  make([]int16, 0, n),
		Flags:    make([]int32, 0, n),
		Agos:     make([]int64, 0, n),
		Rans:     make([]int64, 0, n),
		Workers:  make([]string, 0, n),
		Results:  make([][]byte, 0, n),
		Errors:   make([]string, 0, n),
	}
}

// add adds the end of a job. A result that is too large for the job's row goes into large, which may be nil if the
// caller knows that the result is small.
func (p *finishParams) add(item *model.Finish, large *largeResults) {
	result := item.Result
	var flags int32
	if len(result) > tables.PayloadThreshold {
		large.add(item)
		result = nil
		flags = tables.FlagResultInPayloads
	}
	if len(result) == 0 {
		result = nil // it is stored as NULL
	}
	if item.CutOff && item.Ending != model.EndSucceeded {
		flags |= tables.FlagCutOff
	}
	if item.Ending == model.EndSkipped {
		flags |= tables.FlagSelfSkipped
	}
	runTime := runTimeMicros(item)
	if item.Worker == "" { // it has never started
		runTime = unknownRunTime
	}
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.Nodes = append(p.Nodes, item.Job.Node)
	p.Turns = append(p.Turns, item.Turn)
	p.Outcomes = append(p.Outcomes, int16(outcomeOf(item.Ending)))
	p.Counted = append(p.Counted, countedAttempts(item))
	p.Flags = append(p.Flags, flags)
	p.Agos = append(p.Agos, max(0, item.Ago.Microseconds()))
	p.Rans = append(p.Rans, runTime)
	p.Workers = append(p.Workers, item.Worker)
	p.Results = append(p.Results, result)
	p.Errors = append(p.Errors, item.Error)
	if item.ErrorCodes != "" { // the statements fill up a short array with NULL, so most flushes send none
		p.ErrorCodes = append(p.ErrorCodes, make([]string, len(p.Ids)-len(p.ErrorCodes))...)
		p.ErrorCodes[len(p.Ids)-1] = string(item.ErrorCodes)
	}
}

// args returns the arguments of either statement.
func (p *finishParams) args() []any {
	return []any{p.Ids, p.Nodes, p.Turns, p.Outcomes, p.Counted, p.Flags, p.Agos, p.Rans, p.Workers, p.Results, p.Errors, p.ErrorCodes}
}

// largeResults are the arguments of PutResults, which stores results in the table payloads.
type largeResults db.PutResultsParams

func (p *largeResults) add(item *model.Finish) {
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.Nodes = append(p.Nodes, item.Job.Node)
	p.Turns = append(p.Turns, item.Turn)
	p.Bodies = append(p.Bodies, item.Result)
}

// queue must come after the statement that moves the jobs: PutResults skips a job whose end is not in the history.
func (p *largeResults) queue(tx *pipelinedTx) {
	if len(p.Ids) > 0 {
		tx.queue(tables.WithDayPartitions(db.PutResultsSQL, p.Ids), p.Ids, p.Nodes, p.Turns, p.Bodies)
	}
}

// requeueParams are the arguments of RequeueJobs, which records attempts and lets their jobs wait for the next one.
type requeueParams db.RequeueJobsParams

func (p *requeueParams) add(item *model.Finish) {
	p.Ids = append(p.Ids, item.Job.Workflow)
	p.Nodes = append(p.Nodes, item.Job.Node)
	p.Turns = append(p.Turns, item.Turn)
	p.Lone = append(p.Lone, isOfLoneJob(item))
	p.Counted = append(p.Counted, countedAttempts(item))
	p.Hows = append(p.Hows, int16(item.Ending))
	p.Delays = append(p.Delays, max(0, item.Delay.Microseconds()))
	p.Waits = append(p.Waits, max(0, item.WaitTimeout.Microseconds()))
	p.Agos = append(p.Agos, max(0, item.Ago.Microseconds()))
	p.Rans = append(p.Rans, runTimeMicros(item))
	p.Workers = append(p.Workers, item.Worker)
	p.Errors = append(p.Errors, item.Error)
	p.ErrorCodes = append(p.ErrorCodes, string(item.ErrorCodes))
	p.CutOffs = append(p.CutOffs, item.CutOff && !isFlowItem(item)) // SetFlows writes the flags of a flow
	p.Delayeds = append(p.Delayeds, item.DelayReplacesIsolation)
}

func (p *requeueParams) args() []any {
	return []any{p.Ids, p.Nodes, p.Turns, p.Lone, p.Counted, p.Hows, p.Delays, p.Waits, p.Agos, p.Rans, p.Workers, p.Errors, p.CutOffs, p.Delayeds, p.ErrorCodes}
}

// outcomeOf returns the outcome of a job whose last attempt has this ending. If the job was asked to cancel, the
// statements store "cancelled" in place of "failed" or "skipped".
func outcomeOf(ending model.Ending) dag.Outcome {
	switch ending {
	case model.EndSucceeded:
		return dag.Succeeded
	case model.EndCancelled:
		return dag.Cancelled
	case model.EndSkipped:
		return dag.Skipped
	}
	return dag.Failed
}

// countedAttempts returns by how much an item raises its job's number of attempts: 0 or 1 (I7).
func countedAttempts(item *model.Finish) int16 {
	switch {
	case item.Route < 0: // it is a wait, which no worker runs
		return 0
	case item.Ending == model.EndSucceeded:
		return 1
	case item.Ending == model.EndCancelled:
		return 0
	case item.WillRetry && item.Ending.Uncounted():
		return 0
	case !item.WillRetry && item.Worker == "": // it has expired in its queue
		return 0
	}
	return 1
}

// unknownRunTime tells the statements that nobody knows how long an attempt ran.
const unknownRunTime int64 = -1

// runTimeMicros returns how long the attempt of an item ran, or unknownRunTime.
func runTimeMicros(item *model.Finish) int64 {
	if item.Ran < 0 {
		return unknownRunTime
	}
	return item.Ran.Microseconds()
}

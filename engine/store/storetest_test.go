package store

import "github.com/heddle-io/heddle/internal/test/storetest"

// What the tests of this package share with others, by its short names.
var (
	newID        = storetest.NewID
	idAt         = storetest.IDAt
	job          = storetest.Job
	named        = storetest.Named
	in           = storetest.In
	batch        = storetest.Batch
	lone         = storetest.Lone
	graphOf      = storetest.GraphOf
	chunkOf      = storetest.ChunkOf
	submissionOf = storetest.SubmissionOf
	finish       = storetest.Finish
	again        = storetest.Again
	options      = storetest.Options
	filterOf     = storetest.FilterOf
	exec         = storetest.Exec
	queryInt     = storetest.QueryInt
	submitOne    = storetest.SubmitOne
	newReign     = storetest.NewReign
	readyOf      = storetest.ReadyOf
	mustFlush    = storetest.MustFlush
	end          = storetest.End
	age          = storetest.Age
	daysAgo      = storetest.DaysAgo
	endedLone    = storetest.EndedLone
	campaign     = storetest.Campaign
	emptied      = storetest.Emptied
	startOp      = storetest.StartOp
)

const moveToHistory = storetest.MoveToHistory

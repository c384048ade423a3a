package db

import "sort"

// The SQL text of what jobs add to their workflows, and of what goes when a job begins anew.
const (
	PutAdditionOfJobSQL  = putAdditionOfJob
	PutReturnedGraphsSQL = putReturnedGraphs
	ReplaceAdditionsSQL  = replaceAdditions
	ForgetProgressSQL    = forgetProgress
	AcceptPartsSQL       = acceptParts
	DropPartSQL          = dropPart
	DropUploadSQL        = dropUpload
	PutAddedPartSQL      = putAddedPart
)

// AdditionOf finds the addition that has a node, among the rows of Additions.
func AdditionOf(rows []AdditionsRow, node int32) (a AdditionsRow, found bool) {
	i := sort.Search(len(rows), func(i int) bool { return rows[i].FirstNode+rows[i].Nodes > node })
	if i == len(rows) || rows[i].FirstNode > node {
		return a, false
	}
	return rows[i], true
}

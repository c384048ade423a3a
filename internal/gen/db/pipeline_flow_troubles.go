package db

// The statements about stuck flows and marks that travel in pipelines.
const (
	CloseMarksSQL  = closeMarks
	WaivedFlowsSQL = waivedFlows
	WaiveSQL       = waive
	ReplaceCallSQL = replaceCall
)

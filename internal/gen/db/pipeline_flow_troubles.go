package db

// The statements about stuck flows and marks that travel in pipelines.
const (
	CloseMarksSQL  = closeMarks
	WaiveSQL       = waive
	ReplaceCallSQL = replaceCall
)

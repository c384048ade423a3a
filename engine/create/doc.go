// Package create (internal to the engine, not API) turns what was submitted into the rows of new workflows, batches
// and jobs, and inserts them. Every job is created through it, whether it is submitted, streamed, appended or returned
// by another job. It checks sizes and ranges of values. Package dag checks whether the graph is sound.
//
// A Planner or GraphPlanner makes the rows, a Plan holds those of one submission, and Rows inserts them.
// The package starts no goroutines.
package create

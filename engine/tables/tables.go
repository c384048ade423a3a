// Package tables (internal to the engine, not API) defines what the values in Heddle's
// tables mean: flags, states, the days of partitions, times, and which text can be stored.
// Package store writes by these definitions, and package views reads by them. The package
// has no state.
package tables

// Package tables (internal to the engine, not API) says what stands in the columns of
// Heddle's tables: the bits and states, the time in an id, the day of a partition, and
// which text fits. Package store writes by it, and package views reads by it. It has no
// state.
package tables

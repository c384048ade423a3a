// Package schedule (internal to the engine, not API) owns recurring work: the tables
// schedules, schedule_fires, removed_schedules and timely_runs, and the rules by which a
// time of a clock becomes a run. It has no goroutine: the leader calls Turn when something
// is due, and the API everything else.
//
// Every time up to a schedule's decided_to has a fate, except in a pause. All
// changes go through one transaction of the leader, which decides first what is due.
package schedule

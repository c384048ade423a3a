// Package schedule (internal to the engine, not API) owns recurring work: the tables schedules, schedule_fires,
// removed_schedules and timely_runs. It applies the rules of package recur, by which a time of the clock becomes a
// run. It has no goroutine: the leader runs a tick when something is due, and the API calls everything else.
//
// Every time up to a schedule's decided_to has a fate, unless the schedule was paused then. Each change of a schedule
// is one transaction of the leader. It first decides the times that are due, so they run the work as it was.
package schedule

// Package chaos hurts a cluster: three engine processes, workers, submitters, and
// a pair of Postgres servers of which one follows the other synchronously, all of
// test/internal/rig. It owns the list of faults and the schedule that draws from it.
package chaos

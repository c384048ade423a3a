// Package wallclock moves the wall clock of Go programs on Linux on amd64, as libfaketime does for programs in C.
// It needs no privileges, and leaves the monotonic clock alone. All processes that follow the same file see a move
// at the same moment. A program that imports the package follows the file that Env names, if that is set.
//
// pgtest.TurnClock does the same for Postgres. To move by more than a day, a test needs both, since the id of a run
// has the time of the program that made it. The package starts no goroutines.
//
// It overwrites a variable of Go's runtime. If a later Go refuses that, every test that imports the package fails to link.
package wallclock

// Env names the file that holds by how many seconds the clock is ahead.
const Env = "HEDDLE_TEST_CLOCK"

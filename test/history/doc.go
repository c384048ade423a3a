// Package history checks Heddle's guarantees from outside. It plays random workflows with outages and operator commands
// through the public API, records what the handlers do, and checks that history. It imports none of the engine's rules.
// README.md states the guarantees, and every exception to them.
//
// Only the package's own tests use it. They start the engines as processes, one worker, and a goroutine for each run in progress.
package history

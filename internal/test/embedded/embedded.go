// Package embedded starts and configures the engine that a test runs inside its own process.
package embedded

import (
	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// MinConns is the smallest number of connections that an engine uses.
const MinConns = 6

// Config returns the configuration of an engine on a database and a free port, with its log in memory.
func Config(dsn string) engine.Config {
	config := engine.DefaultConfig()
	config.Postgres = dsn
	config.Ephemeral = true
	config.Listen = "127.0.0.1:0"
	// Postgres plans each statement anew on each connection, which costs more than the work of most tests.
	config.MaxConns = rounds.Of(MinConns, config.MaxConns)
	// By default, an engine gives up on Postgres after three seconds of silence, and fails the calls
	// that wait for it. A machine that runs many tests can stall for that long.
	config.RaftProfile = "wan"
	return config
}

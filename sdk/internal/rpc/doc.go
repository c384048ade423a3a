// Package rpc carries the calls of a client or worker to the engines. It makes the connections, chooses
// the engine, sends long requests in parts if a proxy refuses them, and says which calls may be repeated.
// It does not know what the calls mean.
package rpc

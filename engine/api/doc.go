// Package api (internal to the engine, not API) serves Heddle's RPC API over HTTP: Connect, gRPC,
// gRPC-Web and plain JSON on one port. Its handlers check and convert the requests, call the parts
// of the engine, and convert errors to Connect's codes. They store nothing themselves. The parts
// that they call are the interfaces in Deps, which package engine provides.
//
// A request passes these steps, which New puts together:
//
//  1. The gate of package access finds out who calls, unless there is a read token (auth_read_token.go).
//  2. Package intake joins a request that came in parts, and limits its size and memory.
//  3. Package forward sends it to the leader, if the table in methods.go says so.
//  4. Interceptors check the caller's role (auth.go) and convert errors (errors.go).
//  5. The handler runs. The name of its file begins with that of its service.
//
// The package starts no goroutines. Everything runs in the goroutine of its request.
package api

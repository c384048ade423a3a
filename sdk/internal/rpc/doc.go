// Package rpc takes the calls of a client to the engines: over which connections, in
// parts where a proxy takes no long request, to which engine, and when once more. It
// knows nothing of what is called.
package rpc

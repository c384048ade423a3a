package access

import (
	"context"
	"net"
)

// way is a connection on which only certain callers can come.
type way uint8

const (
	ofReplicas way = iota + 1
	ofProcess
)

type wayKey struct{}

// ownProcess is the name of callers in the engine's own process.
const ownProcess = "in-process"

// OfReplicas marks a connection as one that only other replicas can use. Use it as http.Server.ConnContext.
func OfReplicas(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, wayKey{}, ofReplicas)
}

// OfProcess marks a connection as one that only the engine's own process can use. That process gets the Admin role,
// because it could write to the database directly anyway.
func OfProcess(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, wayKey{}, ofProcess)
}

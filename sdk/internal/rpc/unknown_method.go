package rpc

import "connectrpc.com/connect"

// IsUnknownMethod reports whether an engine has answered that it does not know a method. A 404
// from a proxy or for a wrong path has the same code, but says nothing about the engine.
func IsUnknownMethod(err error) bool {
	return connect.IsWireError(err) && connect.CodeOf(err) == connect.CodeUnimplemented
}

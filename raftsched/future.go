package raftsched

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// awaitFuture returns the result of a request to Raft, or raft.ErrRaftShutdown once failed is closed.
//
// Raft never answers a request that is still in one of its queues when it shuts down. Its futures have a channel
// that ends the wait, but it does not set that channel for these requests, and their types are not exported.
func awaitFuture(future raft.Future, failed chan struct{}) error {
	if v := reflect.ValueOf(future); v.Kind() == reflect.Pointer { // any other future already has its error
		v.Elem().FieldByName("ShutdownCh").Set(reflect.ValueOf(failed))
	}
	return future.Error()
}

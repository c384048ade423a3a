package retry

import (
	"time"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Options are what a job's options say about its attempts.
type Options struct {
	Retry *heddlev1.RetryPolicy
	// Timeout of one attempt; 0: none.
	Timeout time.Duration
	// Wait is how long the job may wait in its queue, each time anew; 0: for ever.
	Wait time.Duration
}

// Decode reads options as they are stored. A job without any has the defaults.
func Decode(stored []byte) Options {
	var o heddlev1.JobOptions
	if len(stored) == 0 || proto.Unmarshal(stored, &o) != nil {
		return Options{}
	}
	return Options{Retry: o.GetRetry(), Timeout: o.GetTimeout().AsDuration(), Wait: o.GetWaitTimeout().AsDuration()}
}

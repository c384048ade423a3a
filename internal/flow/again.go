package flow

import (
	"cmp"
	"maps"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// OptionsAfterAgain returns the options of a flow that begins anew with others. What those do not set stays, and
// headers are replaced one by one. The delay, the wait timeout and the deadline belong to the whole flow, so they always stay.
func OptionsAfterAgain(own, with *heddlev1.JobOptions) *heddlev1.JobOptions {
	options := &heddlev1.JobOptions{}
	proto.Merge(options, own)
	options.Retry = cmp.Or(with.GetRetry(), options.GetRetry())
	options.Timeout = cmp.Or(with.GetTimeout(), options.GetTimeout())
	options.HeartbeatTimeout = cmp.Or(with.GetHeartbeatTimeout(), options.GetHeartbeatTimeout())
	if len(with.GetTags()) > 0 {
		options.Tags = with.GetTags()
	}
	if options.Headers == nil {
		options.Headers = map[string]string{}
	}
	maps.Copy(options.Headers, with.GetHeaders())
	return options
}

package flow

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// OptionsAfterAgain returns the options of a flow that begins anew with others. What those do not set stays, headers
// are replaced one by one, and tags are added. The delay, the wait timeout and the deadline belong to the whole flow, so they always stay.
func OptionsAfterAgain(own, with *heddlev1.JobOptions) *heddlev1.JobOptions {
	options := &heddlev1.JobOptions{}
	proto.Merge(options, own)
	options.Retry = cmp.Or(with.GetRetry(), options.GetRetry())
	options.Timeout = cmp.Or(with.GetTimeout(), options.GetTimeout())
	options.HeartbeatTimeout = cmp.Or(with.GetHeartbeatTimeout(), options.GetHeartbeatTimeout())
	for _, tag := range with.GetTags() {
		if !slices.Contains(options.Tags, tag) {
			options.Tags = append(options.Tags, tag)
		}
	}
	if options.Headers == nil {
		options.Headers = map[string]string{}
	}
	maps.Copy(options.Headers, with.GetHeaders())
	return options
}

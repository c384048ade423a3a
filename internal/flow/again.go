package flow

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/overlay"
)

// OptionsAfterAgain returns the options of a flow that begins anew with others. What those do not set stays, headers
// are replaced one by one, and tags are added. The delay, the wait timeout and the deadline belong to the whole flow, so they always stay.
func OptionsAfterAgain(own, with *heddlev1.JobOptions) *heddlev1.JobOptions {
	changes := &heddlev1.JobOptions{}
	overlay.Onto(changes, with)
	changes.Delay, changes.WaitTimeout, changes.Deadline = nil, nil, nil
	changes.KeyStamp, changes.StartedBy = nil, nil // only the engine sets these
	changes.Tags, changes.Headers = nil, nil       // they are combined below

	options := &heddlev1.JobOptions{}
	proto.Merge(options, own)
	overlay.Onto(options, changes)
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

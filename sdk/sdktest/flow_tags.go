package sdktest

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Tags returns the tags of the job or flow at the path. Tags set by [heddle.Flow.Tag] have the form "name=value".
func (r *Run) Tags(path string) []string {
	r.e.t.Helper()
	defer r.e.lock()()
	return slices.Clone(r.jobs[r.findJob(path)].spec.GetOptions().GetTags())
}

// setTags stores the tags that the function of a flow has set. It does nothing if they are nil.
func (j *job) setTags(set *heddlev1.FlowTags) {
	if set == nil {
		return
	}
	j.flow.tags = set
	j.spec = proto.CloneOf(j.spec)
	j.spec.Options = cmp.Or(j.spec.GetOptions(), &heddlev1.JobOptions{})
	j.spec.Options.Tags = flow.WithTags(j.spec.Options.GetTags(), set)
}

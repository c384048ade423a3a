package flow

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// prefixCheckTimeout bounds the delay that LacksPrefix adds to a command.
const prefixCheckTimeout = 2 * time.Second

// JobLister reads one page of jobs from an engine.
type JobLister func(context.Context, *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error)

// LacksPrefix reports whether a filter matches no job, but would match a flow if its kind began with Prefix. It returns
// false after an error, because a missing hint must not prevent a command.
func LacksPrefix(ctx context.Context, filter *heddlev1.JobFilter, list JobLister) bool {
	if filter.GetKind() == "" || strings.HasPrefix(filter.GetKind(), Prefix) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, prefixCheckTimeout)
	defer cancel()
	prefixed := proto.CloneOf(filter)
	prefixed.Kind = new(Prefix + filter.GetKind())
	flows, err := list(ctx, &heddlev1.JobServiceListRequest{Filter: prefixed, PageSize: 1})
	if err != nil || len(flows.GetJobs()) == 0 {
		return false
	}
	jobs, err := list(ctx, &heddlev1.JobServiceListRequest{Filter: filter, PageSize: 1})
	return err == nil && len(jobs.GetJobs()) == 0 && jobs.GetNextPageToken() == ""
}

package main

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// These limits apply to the searches for warnings. A search that reaches one must say so. Tests shrink them.
var (
	// maxJobsSearched is how many jobs one search reads.
	maxJobsSearched = 10_000
	// maxRunsCompared is how many runs one command examines individually, for example to compare them with their files.
	maxRunsCompared = 10
)

// These errors stop eachJobOf early.
var (
	// errFound means that the search has its result.
	errFound = errors.New("the job was found")
	// errSearchLimit means that the search gave up, so its result is incomplete.
	errSearchLimit = errors.New("the search reached its limit")
)

// eachJobOf calls do for the jobs of a filter. wanted says in the progress line what the caller looks for.
func (p *program) eachJobOf(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, wanted string, do func(*heddlev1.Job) error) error {
	line := p.progressLine()
	defer line.Clear()
	req := &heddlev1.JobServiceListRequest{Filter: f, ByDue: true}
	for read := int64(0); ; {
		jobs, err := nextJobsOfSearch(ctx, e, req)
		for i := 0; err == nil && i < len(jobs); i++ {
			err = do(jobs[i])
		}
		read = read + int64(len(jobs))
		if err != nil || req.GetPageToken() == "" {
			return err
		}
		line.Show(fmt.Sprintf("looking for %s: %s read", wanted, english.Count(read, "job")))
	}
}

// nextJobsOfSearch reads one large page, and sets the request's token to that of the next page.
func nextJobsOfSearch(ctx context.Context, e *dial.Engine, req *heddlev1.JobServiceListRequest) ([]*heddlev1.Job, error) {
	req.PageSize = 500
	res, err := e.BinaryJobs.List(ctx, connect.NewRequest(req))
	if err != nil {
		return nil, err
	}
	req.PageToken = res.Msg.GetNextPageToken()
	return res.Msg.GetJobs(), nil
}

// withSearchLimit returns a function that calls do, and returns errSearchLimit once it has seen more than maxJobsSearched jobs.
func withSearchLimit(do func(*heddlev1.Job) error) func(*heddlev1.Job) error {
	searched := 0
	return func(j *heddlev1.Job) error {
		searched++
		err := do(j)
		if err == nil && searched > maxJobsSearched {
			return errSearchLimit
		}
		return err
	}
}

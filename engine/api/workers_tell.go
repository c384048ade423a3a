package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxNewsPerCall bounds the jobs in one call of Tell.
const maxNewsPerCall = 100_000

// Tell stores the news of running jobs: their progress and their log lines. The response names the
// workflows that somebody is following, whose news the worker should send sooner.
func (s *workerService) Tell(ctx context.Context, req *connect.Request[heddlev1.TellRequest]) (*connect.Response[heddlev1.TellResponse], error) {
	messages := req.Msg.GetNews()
	if len(messages) > maxNewsPerCall {
		return nil, wire.Invalid("news", "%d jobs are over the limit of %d", len(messages), maxNewsPerCall)
	}
	allowed, faults, err := s.convertNews(ctx, messages)
	if err != nil {
		return nil, err
	}
	if err := faults.errorIfAll(len(messages)); err != nil {
		return nil, err
	}
	if err := s.logs.Tell(ctx, allowed); err != nil {
		return nil, err
	}
	followed := s.ownership.filterWorkflowIDs(ctx, s.followed.ids())
	return connect.NewResponse(&heddlev1.TellResponse{Followed: followed, Reasons: faults.reasons()}), nil
}

// convertNews returns the news that may be stored, and what is wrong with the others. err is set if a read has failed.
func (s *workerService) convertNews(ctx context.Context, messages []*heddlev1.JobNews) (allowed []model.News, faults itemFaults, err error) {
	faults = itemFaults{}
	nowUs := s.scheduler.Now()
	valid := make([]model.News, 0, len(messages))
	requestIndexes := make([]int, 0, len(messages)) // where each valid item is in the request
	for i, message := range messages {
		job, err := wire.News(message, nowUs)
		if err != nil {
			faults[i] = wire.Within(fmt.Sprintf("news[%d]", i), cmp.Or(decodingFault(message), err))
			continue
		}
		valid = append(valid, model.News{Job: job, JobNews: message})
		requestIndexes = append(requestIndexes, i)
	}
	allowed, refusals, err := s.ownership.filterNews(ctx, valid)
	for i, refusal := range refusals {
		faults[requestIndexes[i]] = auditRefusal(ctx, refusal)
	}
	return allowed, faults, err
}

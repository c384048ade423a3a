package api

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// statsService implements the StatsService.
type statsService struct{ views Views }

var _ heddlev1connect.StatsServiceHandler = (*statsService)(nil)

// History returns how many jobs have ended in each interval of a period.
func (s *statsService) History(ctx context.Context, req *connect.Request[heddlev1.StatsServiceHistoryRequest]) (*connect.Response[heddlev1.StatsServiceHistoryResponse], error) {
	return respondFrom(ctx, req, s.views.History)
}

// Database returns figures about the health of Postgres, such as its oldest transaction.
func (s *statsService) Database(ctx context.Context, req *connect.Request[heddlev1.StatsServiceDatabaseRequest]) (*connect.Response[heddlev1.StatsServiceDatabaseResponse], error) {
	return respondFrom(ctx, req, s.views.Database)
}

// Failures groups the failed jobs by kind and error, the most frequent first.
func (s *statsService) Failures(ctx context.Context, req *connect.Request[heddlev1.StatsServiceFailuresRequest]) (*connect.Response[heddlev1.StatsServiceFailuresResponse], error) {
	return respondFrom(ctx, req, s.views.Failures)
}

// Kinds returns for each kind how many attempts have ended lately and how long they took, beside
// the same figures from an hour and a day earlier.
func (s *statsService) Kinds(ctx context.Context, req *connect.Request[heddlev1.StatsServiceKindsRequest]) (*connect.Response[heddlev1.StatsServiceKindsResponse], error) {
	return respondFrom(ctx, req, s.views.Kinds)
}

package api

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// statsService is the StatsService.
type statsService struct{ pages Pages }

var _ heddlev1connect.StatsServiceHandler = (*statsService)(nil)

// History shows how many jobs ended when.
func (s *statsService) History(ctx context.Context, req *connect.Request[heddlev1.StatsServiceHistoryRequest]) (*connect.Response[heddlev1.StatsServiceHistoryResponse], error) {
	return respondFrom(ctx, req, s.pages.History)
}

// Database tells how the database is.
func (s *statsService) Database(ctx context.Context, req *connect.Request[heddlev1.StatsServiceDatabaseRequest]) (*connect.Response[heddlev1.StatsServiceDatabaseResponse], error) {
	return respondFrom(ctx, req, s.pages.Database)
}

// Failures groups the failed jobs.
func (s *statsService) Failures(ctx context.Context, req *connect.Request[heddlev1.StatsServiceFailuresRequest]) (*connect.Response[heddlev1.StatsServiceFailuresResponse], error) {
	return respondFrom(ctx, req, s.pages.Failures)
}

// Kinds compares the kinds with how they were.
func (s *statsService) Kinds(ctx context.Context, req *connect.Request[heddlev1.StatsServiceKindsRequest]) (*connect.Response[heddlev1.StatsServiceKindsResponse], error) {
	return respondFrom(ctx, req, s.pages.Kinds)
}

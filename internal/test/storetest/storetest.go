// Package storetest has what the tests of those who write the tables and of those who
// read them share: submissions in few words, and rows as an engine leaves them.
package storetest

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Opened is an open store on a database of the test's own.
type Opened interface {
	// Pool has connections to the database, whose search_path names the tables.
	Pool() *pgxpool.Pool

	Submit(ctx context.Context, subs []model.Submission) []model.Submitted
	Takeover(ctx context.Context, cluster uid.Workflow, epoch uint64) (floor uint64, err error)
	Timeline(ctx context.Context) (int32, error)
	Walk(ctx context.Context, after dispatch.LanePriority, first bool, perLane, limit int) (loaded []dispatch.Loaded, more bool, err error)
	Flush(ctx context.Context, reign model.Reign, items []model.Finish) ([]model.Flushed, model.Effects, error)
	VacuumJobs(ctx context.Context) error
	StartOperation(ctx context.Context, req *heddlev1.OperationServiceStartRequest, author string) (*heddlev1.Operation, error)
}

package views

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Database returns the state of the database: its connections, the sizes of its tables, and the
// oldest open transaction, which keeps vacuum from removing dead rows.
func (v *Views) Database(ctx context.Context, _ *heddlev1.StatsServiceDatabaseRequest) (*heddlev1.StatsServiceDatabaseResponse, error) {
	facts, err := v.readDB.DatabaseFacts(ctx)
	if err != nil {
		return nil, fmt.Errorf("facts of the database: %w", err)
	}
	resp := &heddlev1.StatsServiceDatabaseResponse{
		Version:           facts.Version,
		Connections:       facts.Connections,
		MaxConnections:    facts.MaxConnections,
		Bytes:             facts.Bytes,
		HiddenConnections: facts.Hidden,
	}
	oldest, err := v.readDB.OldestTransaction(ctx)
	if err != nil {
		return nil, fmt.Errorf("oldest transaction: %w", err)
	}
	if len(oldest) > 0 {
		resp.OldestTransaction = durationpb.New(time.Duration(oldest[0].AgeUs) * time.Microsecond)
		resp.OldestTransactionWhat = oldest[0].What
	}
	sizes, err := v.readDB.TableSizes(ctx)
	if err != nil {
		return nil, fmt.Errorf("sizes of tables: %w", err)
	}
	for _, t := range sizes {
		resp.Tables = append(resp.Tables, &heddlev1.DatabaseTable{Name: t.Name, Bytes: t.Bytes, Rows: t.Rows})
	}
	return resp, nil
}

// OldestTransaction returns the age of the oldest open transaction, 0 if there is none.
func (v *Views) OldestTransaction(ctx context.Context) (time.Duration, error) {
	oldest, err := v.readDB.OldestTransaction(ctx)
	if err != nil || len(oldest) == 0 {
		return 0, err
	}
	return time.Duration(oldest[0].AgeUs) * time.Microsecond, nil
}

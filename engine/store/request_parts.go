package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// KeepPart stores one part of a request that is too long for a proxy. Parts are numbered from 0, and stay until
// DropParts, or for an hour. Storing a part 0 also removes the old parts of other requests.
func (s *Store) KeepPart(ctx context.Context, request [16]byte, part int, body []byte) error {
	if part == 0 {
		if err := s.queries.RemoveStaleParts(ctx, tables.TimeParam(time.Now())); err != nil {
			return fmt.Errorf("remove old parts of requests: %w", err)
		}
	}
	err := s.queries.KeepPart(ctx, db.KeepPartParams{Request: uid.Workflow(request), Part: int32(part), Body: body})
	if err != nil {
		return fmt.Errorf("store part %d of a request: %w", part, err)
	}
	return nil
}

// CountParts returns how many parts of a request are stored.
func (s *Store) CountParts(ctx context.Context, request [16]byte) (int, error) {
	n, err := s.queries.CountParts(ctx, uid.Workflow(request))
	if err != nil {
		return 0, fmt.Errorf("count the parts of a request: %w", err)
	}
	return int(n), nil
}

// Part returns a part of a request, or nil if it is not stored.
func (s *Store) Part(ctx context.Context, request [16]byte, part int) ([]byte, error) {
	body, err := s.queries.ReadPart(ctx, db.ReadPartParams{Request: uid.Workflow(request), Part: int32(part)})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read part %d of a request: %w", part, err)
	}
	return body, nil
}

// DropParts removes all parts of a request.
func (s *Store) DropParts(ctx context.Context, request [16]byte) error {
	if err := s.queries.RemoveParts(ctx, uid.Workflow(request)); err != nil {
		return fmt.Errorf("remove the parts of a request: %w", err)
	}
	return nil
}

package store

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// MinuteSum sums up the attempts of one route that ended within one minute.
type MinuteSum struct {
	Minute                                time.Time
	Route                                 int32
	Succeeded, Failed, Cancelled, Retried int64
	RunUs                                 int64 // how long they ran, in microseconds
	WaitUs                                int64 // how long they had waited when they started, in microseconds
	Times                                 tables.Times
}

// toPostgresArray turns a slice as fmt prints it, such as [1 2], into the text of a Postgres array, such as {1,2}.
var toPostgresArray = strings.NewReplacer("[", "{", " ", ",", "]", "}")

// AddMinutes adds sums to the stored statistics. It is not idempotent: if a call is repeated after an error, although it
// had committed, its sums count twice.
func (s *Store) AddMinutes(ctx context.Context, sums []MinuteSum) error {
	if len(sums) == 0 {
		return nil
	}
	p := db.AddMinutesParams{}
	for i := range sums {
		m := &sums[i]
		p.Minutes = append(p.Minutes, tables.TimeParam(m.Minute.UTC().Truncate(time.Minute)))
		p.Routes = append(p.Routes, m.Route)
		p.Succeeded = append(p.Succeeded, m.Succeeded)
		p.Failed = append(p.Failed, m.Failed)
		p.Cancelled = append(p.Cancelled, m.Cancelled)
		p.Retried = append(p.Retried, m.Retried)
		p.RunUs = append(p.RunUs, m.RunUs)
		p.WaitUs = append(p.WaitUs, m.WaitUs)
		p.Times = append(p.Times, toPostgresArray.Replace(fmt.Sprint(m.Times.Pack())))
	}
	if err := s.queries.AddMinutes(ctx, p); err != nil {
		return fmt.Errorf("add statistics: %w", err)
	}
	return nil
}

// statsRetention is how long statistics are kept.
const statsRetention = 400 * 24 * time.Hour

// RetainMinutes combines the statistics that are older than tables.StatsByMinuteFor into one row per hour, and removes
// those that are older than statsRetention.
func (s *Store) RetainMinutes(ctx context.Context) error {
	now, err := s.clock.ReadForDeletion(ctx)
	if err != nil {
		return err
	}
	if _, err := s.queries.RemoveMinutes(ctx, tables.TimeParam(now.Add(-statsRetention))); err != nil {
		return fmt.Errorf("remove old statistics: %w", err)
	}
	cutoff := now.Add(-tables.StatsByMinuteFor).Truncate(time.Hour)
	for {
		oldest, err := s.queries.OldestMinute(ctx, tables.TimeParam(cutoff))
		if err != nil {
			return fmt.Errorf("sum up old statistics: %w", err)
		}
		if len(oldest) == 0 {
			return nil
		}
		from := oldest[0].Time.Truncate(time.Hour)
		to := from.Add(24 * time.Hour) // one statement combines at most a day
		if to.After(cutoff) {
			to = cutoff
		}
		if err := s.queries.SumHours(ctx, db.SumHoursParams{FromAt: tables.TimeParam(from), ToAt: tables.TimeParam(to)}); err != nil {
			return fmt.Errorf("sum up the statistics of %s: %w", from.Format(time.RFC3339), err)
		}
	}
}

package store

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxTrailRowsRemoved bounds how many rows of the audit's trail one transaction of retention removes.
const maxTrailRowsRemoved = 10_000

// AddToTrail stores entries of the audit in one transaction.
func (s *Store) AddToTrail(ctx context.Context, entries []audit.Entry) error {
	err := s.insertTrail(ctx, entries, textcut.ForPostgres)
	if isDataException(err) { // the database's encoding lacks a letter, which would hold up all entries for good
		err = s.insertTrail(ctx, entries, func(text string) string { return strings.Trim(strconv.QuoteToASCII(text), `"`) })
	}
	if err != nil {
		return fmt.Errorf("add to the audit: %w", err)
	}
	return nil
}

func (s *Store) insertTrail(ctx context.Context, entries []audit.Entry, encode func(string) string) error {
	pipe := &create.Pipe{}
	for _, e := range entries {
		err := db.New(pipe).AddTrailEntry(ctx, db.AddTrailEntryParams{
			At: tables.TimeParam(e.At), Times: e.Times, Type: e.Type, Runs: e.Runs,
			Author: encode(e.Author), Action: encode(e.Action), Note: encode(e.Note), Address: e.Address,
		})
		if err != nil {
			return err
		}
	}
	return s.mainPool.SendBatch(ctx, &pipe.Batch).Close()
}

// RetainTrail removes the entries of the audit's trail from before the cutoff.
func (s *Store) RetainTrail(ctx context.Context, cutoff time.Time) error {
	for _, entryType := range audit.Types {
		for {
			removed, err := s.queries.RemoveOldTrail(ctx, db.RemoveOldTrailParams{Type: entryType, Cutoff: tables.TimeParam(cutoff), MaxRows: maxTrailRowsRemoved})
			if err != nil {
				return fmt.Errorf("retention of the audit: %w", err)
			}
			if removed < maxTrailRowsRemoved {
				break
			}
		}
	}
	return nil
}

// runsPrefixBytes is how many bytes the runs in one row of the trail have in common.
const runsPrefixBytes = 5

// submittersOf returns who has submitted the plans, as rows of the trail. It leaves out what the engine has started itself.
func submittersOf(plans []*create.Plan) db.AddSubmittersParams {
	sorted := slices.DeleteFunc(slices.Clone(plans), func(p *create.Plan) bool { return p.Author == "" })
	compareRows := func(a, b *create.Plan) int {
		return cmp.Or(strings.Compare(a.Author, b.Author), bytes.Compare(a.ID[:runsPrefixBytes], b.ID[:runsPrefixBytes]))
	}
	slices.SortStableFunc(sorted, compareRows)
	params := db.AddSubmittersParams{Ids: planIDs(sorted)}
	for i, p := range sorted {
		place := int32(i + 1) // Postgres counts from 1
		if i == 0 || compareRows(sorted[i-1], p) != 0 {
			params.Authors = append(params.Authors, textcut.ForPostgres(p.Author))
			params.Los = append(params.Los, place)
		}
		if i == len(sorted)-1 || compareRows(p, sorted[i+1]) != 0 {
			params.His = append(params.His, place)
		}
	}
	return params
}

// addSubmitters records who has submitted the plans, in the transaction that creates their runs.
func addSubmitters(ctx context.Context, q *db.Queries, plans []*create.Plan) error {
	params := submittersOf(plans)
	if len(params.Ids) == 0 {
		return nil
	}
	return q.AddSubmitters(ctx, params)
}

// addDeleter records who has deleted some runs, in the transaction that deletes them.
func addDeleter(ctx context.Context, q *db.Queries, author string, runs []uid.Workflow) error {
	if len(runs) == 0 {
		return nil
	}
	return q.AddTrailEntry(ctx, db.AddTrailEntryParams{Type: audit.Change, Action: "delete", Author: author, Times: 1, Runs: runs})
}

// auditImport does for a submission from the inbox what the API does for the others.
func (s *Store) auditImport(sub *model.Submission, result *model.Submitted) {
	if s.config.Audit == nil || sub.Author == "" || result.Err != nil {
		return
	}
	act := audit.Act{Type: audit.Submission, Action: "submit", Author: sub.Author}
	switch {
	case result.How != "" && result.How != model.HowCreated:
		act.Note = result.How
		s.config.Audit.Record(act, result.Run)
	case result.Created:
		s.config.Audit.Log(act, sub.ID)
	}
}

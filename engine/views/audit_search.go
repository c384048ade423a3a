package views

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// auditRow is a row of the table audit_trail, or one of the table audit in the same form.
type auditRow = db.ListTrailRow

// auditSearch reads the two tables of the audit as one list, newest first.
type auditSearch struct {
	types          []string
	author, action string
	run            *uid.Workflow
	since          time.Time

	// The search continues behind the row with this time and id.
	at time.Time
	id int64
}

func newAuditSearch(req *heddlev1.AuditServiceListRequest) (*auditSearch, error) {
	// The token has the id of an audit row where other tokens have the id of a workflow.
	from, err := paging.ReadEndToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	s := &auditSearch{
		author: req.GetAuthor(), action: req.GetAction(), since: req.GetSince().AsTime(),
		at: from.At, id: int64(binary.BigEndian.Uint64(from.ID[:])),
	}
	if until := req.GetUntil(); until != nil && until.AsTime().Before(s.at) {
		s.at = until.AsTime()
		s.id = 0
	}
	if text := req.GetWorkflowId(); text != "" {
		run, err := uuid.Parse(text)
		if err != nil {
			return nil, tables.Invalid("workflow_id: %q is not a full run ID", text)
		}
		s.run = (*uid.Workflow)(&run)
	}
	for _, entryType := range req.GetTypes() {
		if !slices.Contains(audit.Types, entryType) {
			return nil, tables.Invalid("types: %q is not one of %s", entryType, strings.Join(audit.Types, ", "))
		}
	}
	s.types = slices.Compact(slices.Sorted(slices.Values(req.GetTypes())))
	if len(s.types) == 0 {
		s.types = []string{audit.Change}
	}
	return s, nil
}

func (s *auditSearch) pageToken() string {
	next := paging.EndKey{At: s.at}
	binary.BigEndian.PutUint64(next.ID[:], uint64(s.id))
	return paging.EndToken(next)
}

// matches checks the conditions that nextRows may have left unchecked.
func (s *auditSearch) matches(r *auditRow) bool {
	return slices.Contains(s.types, r.Type) && (s.author == "" || r.Author == s.author) && strings.Contains(r.Action, s.action)
}

// nextRows returns the rows behind the place of the search. If they are fewer than maxRows, there are no more.
func (s *auditSearch) nextRows(ctx context.Context, q *db.Queries, maxRows int32) ([]auditRow, error) {
	commands, err := s.readCommands(ctx, q, maxRows)
	if err != nil {
		return nil, err
	}
	rows, err := s.readTrail(ctx, q, maxRows)
	if err != nil {
		return nil, err
	}
	for _, c := range commands {
		row := auditRow{ID: c.ID, At: c.At, Type: audit.Change, Author: c.Author, Action: c.Action, Note: c.Note, Times: 1, Node: c.Node, Nodes: 1}
		if c.WorkflowID != (uid.Workflow{}) {
			row.Runs = []uid.Workflow{c.WorkflowID}
			row.RunCount = 1
		}
		rows = append(rows, row)
	}
	rows = slices.DeleteFunc(rows, func(r auditRow) bool { return r.At.Time.Before(s.since) })
	slices.SortFunc(rows, func(a, b auditRow) int { return cmp.Or(b.At.Time.Compare(a.At.Time), cmp.Compare(b.ID, a.ID)) })
	return rows[:min(len(rows), int(maxRows))], nil
}

func (s *auditSearch) readCommands(ctx context.Context, q *db.Queries, maxRows int32) (rows []db.ListAuditRow, err error) {
	at := tables.TimeParam(s.at)
	switch {
	case !slices.Contains(s.types, audit.Change):
		return nil, nil
	case s.run == nil:
		return q.ListAudit(ctx, db.ListAuditParams{At: at, ID: s.id, MaxRows: maxRows})
	}
	ofRun, err := q.ListAuditOfRun(ctx, db.ListAuditOfRunParams{Run: *s.run, At: at, ID: s.id, MaxRows: maxRows})
	for _, r := range ofRun {
		rows = append(rows, db.ListAuditRow(r))
	}
	return rows, err
}

func (s *auditSearch) readTrail(ctx context.Context, q *db.Queries, maxRows int32) (rows []auditRow, err error) {
	if s.run != nil {
		ofRun, err := q.ListTrailOfRun(ctx, db.ListTrailOfRunParams{Run: *s.run, At: tables.TimeParam(s.at), ID: s.id, MaxRows: maxRows})
		for _, r := range ofRun {
			rows = append(rows, auditRow(r))
		}
		return rows, err
	}
	for _, entryType := range s.types {
		ofType, err := s.readTrailOfType(ctx, q, entryType, maxRows)
		if err != nil {
			return nil, err
		}
		rows = append(rows, ofType...)
	}
	return rows, nil
}

func (s *auditSearch) readTrailOfType(ctx context.Context, q *db.Queries, entryType string, maxRows int32) (rows []auditRow, err error) {
	at := tables.TimeParam(s.at)
	if s.author == "" {
		return q.ListTrail(ctx, db.ListTrailParams{Type: entryType, At: at, ID: s.id, MaxRows: maxRows})
	}
	ofAuthor, err := q.ListTrailOfAuthor(ctx, db.ListTrailOfAuthorParams{Author: s.author, Type: entryType, At: at, ID: s.id, MaxRows: maxRows})
	for _, r := range ofAuthor {
		rows = append(rows, auditRow(r))
	}
	return rows, err
}

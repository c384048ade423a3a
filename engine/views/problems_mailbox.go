package views

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
)

// maxSignalsExplained bounds the filling signals that the explanation of a flow names.
const maxSignalsExplained = 10

// readFillingMailboxes returns the open flows whose mailboxes are filling up, each with one of the signals
// that fill it. If more is true, there may be others.
func readFillingMailboxes(ctx context.Context, q *db.Queries, maxRows int) (byFlow map[paging.Key]db.FillingMailboxesRow, more bool, err error) {
	rows, err := q.FillingMailboxes(ctx, int32(maxRows))
	if err != nil {
		return nil, false, fmt.Errorf("mailboxes that are filling: %w", err)
	}
	byFlow = make(map[paging.Key]db.FillingMailboxesRow, len(rows))
	for _, r := range rows {
		byFlow[paging.Key{ID: r.WorkflowID, Node: r.Node}] = r
	}
	return byFlow, len(rows) == maxRows, nil
}

// addMailboxProblems adds a problem for each kind of flows whose mailboxes are filling up.
func (v *Views) addMailboxProblems(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	byFlow, more, err := readFillingMailboxes(ctx, v.readDB, v.thresholds.MaxTroubledFlows)
	if err != nil {
		return err
	}
	if more {
		found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_MAILBOX)
	}
	byKind := map[string]*heddlev1.Problem{}
	for _, k := range slices.SortedFunc(maps.Keys(byFlow), paging.Key.Compare) {
		r := byFlow[k]
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return err
		}
		if !scopeOf(ctx).HasQueue(route.Queue) {
			continue
		}
		p := byKind[route.Kind]
		if p == nil {
			p = &heddlev1.Problem{
				Type:    heddlev1.ProblemType_PROBLEM_TYPE_MAILBOX,
				Subject: route.Kind,
				Title:   route.Kind + " has a mailbox that is filling up",
				Cause:   fmt.Sprintf("messages of the signal %q arrive faster than the flow receives them", r.Signal),
				Count:   &heddlev1.Count{More: more},
				First:   tables.ProtoTime(found.At),
				Ongoing: true,
				Path:    "/jobs?q=" + url.QueryEscape(searchWord("kind", route.Kind)+" problem:mailbox"),
			}
			if builtin.IsLockKind(route.Kind) {
				p.Title = "Many flows are waiting for a lock"
				p.Cause = "flows request the lock faster than it is released"
			}
			byKind[route.Kind] = p
			found.All = append(found.All, p)
		}
		p.Count.N++
		if r.Oldest.Valid && r.Oldest.Time.Before(p.First.AsTime()) {
			p.First = tables.ProtoTimeOfColumn(r.Oldest)
		}
	}
	return nil
}

// explainMailbox names the signals that are filling the mailbox of an open flow.
func (v *Views) explainMailbox(ctx context.Context, row *jobRow) ([]*heddlev1.Reason, error) {
	if row.Flags&tables.FlagFlow == 0 || row.State == tables.StateEnded {
		return nil, nil
	}
	signals, err := v.readDB.UnreadSignals(ctx, db.UnreadSignalsParams{ID: row.WorkflowID, Node: row.Node, MaxRows: maxFlowItems})
	var reasons []*heddlev1.Reason
	for _, s := range signals {
		if !s.Filling || len(reasons) == maxSignalsExplained {
			continue
		}
		text := fmt.Sprintf("its mailbox is filling up: the signal %q has %d unread messages with %d KiB, and posts are refused at %d messages or %d MiB; "+
			"let the flow receive them, or drop or redirect them", s.Signal, s.Messages, s.Bytes>>10, flow.MaxUnreadMessages, flow.MaxUnreadBytes>>20)
		reasons = append(reasons, &heddlev1.Reason{Code: "mailbox", Text: text})
	}
	return reasons, err
}

// MailOfKind is what the mailboxes of the open flows of one kind hold.
type MailOfKind struct {
	Unread  int64 // messages
	Filling int64 // mailboxes
}

// MailByKind sums up the mailboxes of open flows, for metrics. Of those that are not filling, it reads the newest 10,000.
func (v *Views) MailByKind(ctx context.Context) (map[string]MailOfKind, error) {
	unread, err := v.readDB.UnreadByRoute(ctx, maxCount)
	if err != nil {
		return nil, fmt.Errorf("count unread messages: %w", err)
	}
	filling, _, err := readFillingMailboxes(ctx, v.readDB, v.thresholds.MaxTroubledFlows)
	if err != nil {
		return nil, err
	}
	fillingByRoute := map[int32]int64{}
	for _, r := range filling {
		fillingByRoute[r.Route]++
	}
	byKind := map[string]MailOfKind{}
	for _, r := range unread {
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return nil, err
		}
		sum := byKind[route.Kind]
		byKind[route.Kind] = MailOfKind{Unread: sum.Unread + r.Messages, Filling: sum.Filling + fillingByRoute[r.Route]}
	}
	return byKind, nil
}

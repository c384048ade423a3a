package views

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// addStuckFlowProblems adds a problem for each kind of stuck flows and each cause, and one for each kind of declined flows.
func (v *Views) addStuckFlowProblems(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	rows, err := v.readDB.StuckFlows(ctx, int32(v.thresholds.MaxTroubledFlows))
	if err != nil {
		return err
	}
	more := len(rows) == v.thresholds.MaxTroubledFlows
	if more {
		found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_STUCK, heddlev1.ProblemType_PROBLEM_TYPE_DECLINED)
	}
	stuck := &failures{}
	var declined []declinedWork
	for _, r := range rows {
		switch {
		case search.WithoutKey != "" && r.Key == search.WithoutKey:
		case r.Declined:
			declined = append(declined, declinedWork{route: r.Route, count: 1, more: more, error: r.Error, first: r.StuckAt.Time, last: r.FinishedAt.Time})
		default:
			stuck.all = append(stuck.all, failure{
				job:   uid.Job{Workflow: r.WorkflowID, Node: r.Node},
				route: r.Route,
				key:   r.Key,
				error: r.Error,
				first: r.StuckAt.Time,
				last:  laterOf(r.FinishedAt.Time, r.StuckAt.Time),
			})
		}
	}
	if err := v.addDeclinedProblems(ctx, declined, found); err != nil {
		return err
	}
	causes, err := v.groupByCause(ctx, stuck)
	for _, c := range causes {
		c.Jobs.More = more
		words := searchWord("kind", c.Kind) + " problem:stuck"
		if strings.TrimSpace(c.Error) != "" {
			words += " " + searchWord("like", c.Error)
		}
		found.All = append(found.All, &heddlev1.Problem{
			Type:     heddlev1.ProblemType_PROBLEM_TYPE_STUCK,
			Subject:  c.Kind,
			Title:    c.Kind + " is stuck",
			Cause:    tables.ShownErrorGroup(c.Error),
			Count:    c.Jobs,
			First:    c.First,
			Last:     c.Last,
			Ongoing:  true,
			Path:     "/jobs?q=" + url.QueryEscape(words),
			Failures: c.FailureGroup,
		})
	}
	return err
}

// addOpenMarkProblems adds a problem for each kind of flows and each open mark.
func (v *Views) addOpenMarkProblems(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	rows, err := v.readDB.OpenMarks(ctx, int32(v.thresholds.MaxTroubledFlows))
	if err != nil {
		return err
	}
	var total int64
	for _, r := range rows {
		total += r.Flows
	}
	more := total == int64(v.thresholds.MaxTroubledFlows)
	if more {
		found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_MARKED)
	}
	byTitle := map[string]*heddlev1.Problem{}
	for _, r := range rows { // a kind has a row for each of its queues
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return err
		}
		if !scopeOf(ctx).HasQueue(route.Queue) {
			continue
		}
		mark := heddlev1.Mark(r.Mark)
		title := fmt.Sprintf("%s has the compensation status %q", route.Kind, flow.MarkText(mark))
		p := byTitle[title]
		if p == nil {
			p = &heddlev1.Problem{
				Type:    heddlev1.ProblemType_PROBLEM_TYPE_MARKED,
				Subject: route.Kind,
				Title:   title,
				Cause:   r.Reason,
				Count:   &heddlev1.Count{More: more},
				Mark:    mark,
				First:   tables.ProtoTimeOfColumn(r.First),
				Last:    tables.ProtoTimeOfColumn(r.Last),
				Ongoing: true,
				Path:    "/jobs?q=" + url.QueryEscape(searchWord("kind", route.Kind)+" undo:"+flow.MarkWords[mark]+" problem:mark"),
			}
			byTitle[title] = p
			found.All = append(found.All, p)
		}
		p.Count.N += r.Flows
		if !r.OneReason || r.Reason != p.Cause {
			p.Cause = "the flows have different reasons"
		}
		if r.First.Time.Before(p.First.AsTime()) {
			p.First = tables.ProtoTimeOfColumn(r.First)
		}
		p.Last = tables.ProtoTime(laterOf(p.Last.AsTime(), r.Last.Time))
	}
	return nil
}

// addUnreadFailureProblems adds a problem for each kind of flows that have lately succeeded without reading a failed call.
func (v *Views) addUnreadFailureProblems(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	rows, err := v.readDB.UnreadFailures(ctx, int32(v.thresholds.MaxUnreadFailures))
	if err != nil {
		return err
	}
	more := len(rows) == v.thresholds.MaxUnreadFailures
	if more {
		found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_UNREAD_FAILURE)
	}
	byKind := map[string]*heddlev1.Problem{}
	for _, r := range rows { // the newest comes first
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return err
		}
		if !scopeOf(ctx).HasQueue(route.Queue) {
			continue
		}
		p := byKind[route.Kind]
		if p == nil {
			run := uid.Job{Workflow: r.Run}
			keys, err := v.readRunKeys(ctx, []uid.Job{run})
			if err != nil {
				return err
			}
			p = &heddlev1.Problem{
				Type:    heddlev1.ProblemType_PROBLEM_TYPE_UNREAD_FAILURE,
				Subject: route.Kind,
				Title:   route.Kind + " ignores failed calls",
				Cause:   fmt.Sprintf("%s succeeded, but its function never checked the result of a call that failed; call Get on every call that the flow starts, and handle the error", keys.nameOf(run).GetName()),
				Count:   &heddlev1.Count{More: more},
				Last:    tables.ProtoTimeOfColumn(r.At),
				Ongoing: true,
				Path:    runPath(r.Run),
			}
			byKind[route.Kind] = p
			found.All = append(found.All, p)
		}
		p.Count.N++
		p.First = tables.ProtoTimeOfColumn(r.At)
	}
	return nil
}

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

// stuckFlows adds a problem for each kind and cause.
func (v *Views) stuckFlows(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	rows, err := v.rdb.StuckFlows(ctx, groupedRows)
	if err != nil {
		return err
	}
	more := len(rows) == groupedRows
	found.Partial = found.Partial || more
	read := &failures{}
	for _, r := range rows {
		if search.WithoutKey == "" || r.Key != search.WithoutKey {
			read.all = append(read.all, failure{
				job: uid.Job{Workflow: r.WorkflowID, Node: r.Node}, route: r.Route, key: r.Key, error: r.Error, first: r.StuckAt.Time, last: later(r.FinishedAt.Time, r.StuckAt.Time),
			})
		}
	}
	causes, err := v.causes(ctx, read)
	for _, c := range causes {
		c.Jobs.More = more
		words := searchWord("kind", c.Kind) + " problem:stuck"
		if strings.TrimSpace(c.Error) != "" {
			words += " " + searchWord("like", c.Error)
		}
		found.All = append(found.All, &heddlev1.Problem{
			Type: heddlev1.ProblemType_PROBLEM_TYPE_STUCK, Subject: c.Kind, Title: c.Kind + " is stuck", Cause: c.Error, Count: c.Jobs,
			First: c.First, Last: c.Last, Ongoing: true, Path: "/jobs?q=" + url.QueryEscape(words), Failures: c.FailureGroup,
		})
	}
	return err
}

// markedFlows adds a problem for each kind and mark that nobody has dismissed.
func (v *Views) markedFlows(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	rows, err := v.rdb.OpenMarks(ctx, groupedRows)
	if err != nil {
		return err
	}
	var total int64
	for _, r := range rows {
		total += r.Flows
	}
	more := total == groupedRows
	found.Partial = found.Partial || more
	byTitle := map[string]*heddlev1.Problem{}
	for _, r := range rows { // a kind has one for each of its queues
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return err
		}
		mark := heddlev1.Mark(r.Mark)
		title := fmt.Sprintf("%s has the mark %q", route.Kind, flow.MarkText(mark))
		p := byTitle[title]
		if p == nil {
			p = &heddlev1.Problem{
				Type: heddlev1.ProblemType_PROBLEM_TYPE_MARKED, Subject: route.Kind, Title: title, Cause: r.Reason, Count: &heddlev1.Count{More: more}, Mark: mark,
				First: tables.ProtoTimeOfColumn(r.First), Last: tables.ProtoTimeOfColumn(r.Last), Ongoing: true,
				Path: "/jobs?q=" + url.QueryEscape(searchWord("kind", route.Kind)+" undo:"+flow.MarkWords[mark]+" problem:mark"),
			}
			byTitle[title], found.All = p, append(found.All, p)
		}
		p.Count.N += r.Flows
		if !r.OneReason || r.Reason != p.Cause {
			p.Cause = "the flows have different reasons"
		}
		if r.First.Time.Before(p.First.AsTime()) {
			p.First = tables.ProtoTimeOfColumn(r.First)
		}
		p.Last = tables.ProtoTime(later(p.Last.AsTime(), r.Last.Time))
	}
	return nil
}

package views

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// declinedWork is a group of jobs or flows whose last attempts have the code errcode.Declined.
type declinedWork struct {
	route       int32
	count       int64
	more        bool // the search has reached its limit
	error       string
	first, last time.Time
}

// addDeclinedProblems adds one problem for each kind that waits for newer code. Its cause names the unknown fields and
// changes, beginning with the longest wait. It does not use error groups, since those omit quoted names.
func (v *Views) addDeclinedProblems(ctx context.Context, declined []declinedWork, found *model.Problems) error {
	slices.SortStableFunc(declined, func(a, b declinedWork) int { return a.first.Compare(b.first) })
	byKind := map[string]*heddlev1.Problem{}
	causes := map[string]*model.Names{}
	for _, work := range declined {
		route, err := v.writer.Route(ctx, work.route)
		if err != nil {
			return err
		}
		if !scopeOf(ctx).HasQueue(route.Queue) {
			continue
		}
		p := byKind[route.Kind]
		if p == nil {
			p = &heddlev1.Problem{
				Type:    heddlev1.ProblemType_PROBLEM_TYPE_DECLINED,
				Subject: route.Kind,
				Title:   route.Kind + " " + errtext.WaitsForNewerCode,
				Count:   &heddlev1.Count{},
				First:   tables.ProtoTime(work.first),
				Ongoing: true,
				Path:    declinedPath(route.Kind),
			}
			byKind[route.Kind] = p
			causes[route.Kind] = &model.Names{}
			found.All = append(found.All, p)
		}
		p.Count.N += work.count
		p.Count.More = p.Count.More || work.more
		p.Last = tables.ProtoTime(laterOf(p.Last.AsTime(), work.last))
		causes[route.Kind].Add(errtext.WhyDeclined(work.error))
	}
	for kind, p := range byKind {
		p.Cause = causes[kind].String()
	}
	return nil
}

// declinedPath returns the path of a list on the admin page that includes the declined work of a kind.
func declinedPath(kind string) string {
	if strings.HasPrefix(kind, flow.Prefix) {
		return "/jobs?q=" + url.QueryEscape(searchWord("kind", kind)+" problem:stuck")
	}
	return "/jobs?state=scheduled,retryable&q=" + url.QueryEscape(searchWord("kind", kind))
}

// shownDecline returns the error that a declined job shows.
func shownDecline(text string) string {
	return errtext.WaitsForNewerCode + ": " + errtext.WhyDeclined(text)
}

// excludeDeclinedFromStuck counts the stuck flows of the kinds again, without the declined ones. If there are too many to
// read, a kind keeps its count unless a declined flow of that kind was found.
func (v *Views) excludeDeclinedFromStuck(ctx context.Context, kinds []*heddlev1.FlowKindStandings) error {
	if !slices.ContainsFunc(kinds, func(k *heddlev1.FlowKindStandings) bool { return k.GetStuck().GetN() > 0 }) {
		return nil
	}
	rows, err := v.readDB.StuckFlows(ctx, maxGroupedRows)
	if err != nil {
		return fmt.Errorf("count declined flows: %w", err)
	}
	failing := map[string]int64{}
	hasDeclined := map[string]bool{}
	for _, r := range rows {
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return err
		}
		if r.Declined {
			hasDeclined[route.Kind] = true
		} else {
			failing[route.Kind]++
		}
	}
	more := len(rows) == maxGroupedRows
	for _, k := range kinds {
		if !more || hasDeclined[k.GetKind()] {
			k.Stuck = &heddlev1.Count{N: failing[k.GetKind()], More: more}
		}
	}
	return nil
}

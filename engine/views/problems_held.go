package views

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// Jobs that are held back have not failed, so no index has just them. The search samples the parts
// of their streams where they were put. If their resource was closed, that is among the jobs due
// since the closing began. Otherwise it is among the next jobs that become due. In a route with many streams,
// the search first finds the streams that have a postponed job.

const (
	// A search reads at least minSampledJobs jobs of each stream, and at most maxSampledJobs.
	// The search for the cause of a closing reads at most maxSampledJobsOfClosing.
	minSampledJobs          = 5
	maxSampledJobs          = 1000
	maxSampledJobsOfClosing = 100
)

// heldBackCodes are the error codes of snoozes that no handler has asked for.
var heldBackCodes = []string{errcode.Held, errcode.Codec}

// addClosedAndHeldBackProblems adds a problem for each closed resource, and for each kind whose jobs are held back until a later time.
func (v *Views) addClosedAndHeldBackProblems(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	if err := v.addClosedProblems(ctx, found); err != nil {
		return err
	}
	streams, err := v.streamsInScope(ctx, v.thresholds.StreamsProbed)
	if err != nil {
		return err
	}
	var notDue streamSample
	for _, route := range slices.Sorted(maps.Keys(streams)) {
		if err := v.addNotDueStreams(ctx, &notDue, streams[route], search, found); err != nil {
			return err
		}
	}
	return v.addHeldBackProblems(ctx, &notDue, found)
}

// streamsInScope returns up to maxPerRoute streams of each route in the caller's scope.
func (v *Views) streamsInScope(ctx context.Context, maxPerRoute int) (map[int32][]db.StreamEndsRow, error) {
	own, err := v.filterOfScope(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := v.readDB.StreamEnds(ctx, int32(maxPerRoute))
	streams := map[int32][]db.StreamEndsRow{}
	for _, s := range rows {
		if own.allowsRoute(s.Route) {
			streams[s.Route] = append(streams[s.Route], s)
		}
	}
	return streams, err
}

// addNotDueStreams adds those streams of one route to a sample that may have jobs which are held back.
func (v *Views) addNotDueStreams(ctx context.Context, notDue *streamSample, probed []db.StreamEndsRow, search model.ProblemSearch, found *model.Problems) error {
	add := func(s db.StreamEndsRow, from time.Time) {
		if search.WithoutKey == "" || s.Key != search.WithoutKey {
			notDue.add(s, from)
		}
	}
	if len(probed) < v.thresholds.StreamsProbed {
		for _, s := range probed {
			if s.Last.Time.After(found.At) {
				add(s, time.Time{})
			}
		}
		return nil
	}
	route := probed[0].Route
	postponed, err := v.readDB.PostponedStreams(ctx, db.PostponedStreamsParams{
		Route: route, Codes: slices.Concat(heldBackCodes, []string{errcode.Declined}), MaxStreams: int32(v.thresholds.MaxStreamsRead),
	})
	for _, s := range postponed {
		add(db.StreamEndsRow{Route: route, Key: s.Key, Priority: s.Priority}, s.First.Time)
	}
	if len(postponed) == v.thresholds.MaxStreamsRead {
		found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK, heddlev1.ProblemType_PROBLEM_TYPE_DECLINED)
	}
	return err
}

// streamSample is a list of parts of streams in which to look for jobs that are held back.
type streamSample struct{ db.TurnedAwayFromParams }

// add adds the part of a stream that is due from a time on. If from is zero, it adds the part that is not due yet.
func (p *streamSample) add(s db.StreamEndsRow, from time.Time) {
	p.Routes = append(p.Routes, s.Route)
	p.Keys = append(p.Keys, s.Key)
	p.Priorities = append(p.Priorities, s.Priority)
	p.Froms = append(p.Froms, pgtype.Timestamptz{Time: from, Valid: !from.IsZero()})
}

// readHeldBack looks for jobs that are held back among the first jobs of each part, at most maxJobs of each.
// Over all parts, it may also skip maxSkipped jobs that no worker has postponed.
func (p *streamSample) readHeldBack(ctx context.Context, q *db.Queries, codes []string, maxJobs, maxSkipped int) ([]db.TurnedAwayFromRow, error) {
	if len(p.Routes) == 0 {
		return nil, nil
	}
	p.Codes = codes
	p.MaxRows = int32(min(maxJobs, max(minSampledJobs, maxCount/len(p.Routes))))
	p.MaxRead = p.MaxRows + int32(maxSkipped/len(p.Routes))
	return q.TurnedAwayFrom(ctx, p.TurnedAwayFromParams)
}

// addClosedProblems adds a problem for each closed resource, with who closed it or what the provider answered.
// A caller with a scope gets those for which its own streams are waiting.
func (v *Views) addClosedProblems(ctx context.Context, found *model.Problems) error {
	closings, err := v.Closings(ctx)
	if err != nil || len(closings) == 0 {
		return err
	}
	if len(closings) == v.thresholds.MaxClosings {
		found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_CLOSED)
	}
	if !scopeOf(ctx).IsZero() {
		closings, err = v.closingsInScope(ctx, closings, found)
		if err != nil {
			return err
		}
	}
	for _, c := range closings {
		p := &heddlev1.Problem{
			Type:    heddlev1.ProblemType_PROBLEM_TYPE_CLOSED,
			Subject: c.Resource,
			Title:   c.Resource + " is closed",
			Cause:   c.Cause,
			First:   timestamppb.New(c.Since),
			Until:   timestamppb.New(c.Until),
			Ongoing: true,
			Path:    "/limits?prefix=" + url.QueryEscape(c.Resource),
		}
		if name, isSeries := strings.CutPrefix(c.Resource, resource.Series); isSeries {
			p.Title, p.Until = "the series "+name+" is paused", nil
		}
		found.All = append(found.All, p)
	}
	return nil
}

// closingsInScope returns those of the closings for which the caller's streams are waiting.
func (v *Views) closingsInScope(ctx context.Context, closings []model.Closing, found *model.Problems) ([]model.Closing, error) {
	streams, err := v.streamsInScope(ctx, v.thresholds.MaxStreamsRead)
	if err != nil {
		return nil, err
	}
	isUsed := map[string]bool{}
	for _, ofRoute := range streams {
		if len(ofRoute) == v.thresholds.MaxStreamsRead {
			found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_CLOSED)
		}
		for _, s := range ofRoute {
			names, err := v.resourcesOfStream(ctx, s)
			if err != nil {
				return nil, err
			}
			for _, name := range names {
				isUsed[name] = true
			}
		}
	}
	return slices.DeleteFunc(closings, func(c model.Closing) bool { return !isUsed[c.Resource] }), nil
}

// resourcesOfStream returns the names of all resources that the jobs of a stream use.
func (v *Views) resourcesOfStream(ctx context.Context, s db.StreamEndsRow) ([]string, error) {
	route, err := v.writer.Route(ctx, s.Route)
	lane := resource.Unpack(s.Key)
	return lane.AllNames(route.Queue, route.Kind), err
}

// Closings returns the resources that are closed, and why. A restricted caller does not learn why, since the cause comes
// from the audit, or from the error of a job that may be anybody's.
func (v *Views) Closings(ctx context.Context) ([]model.Closing, error) {
	rows, err := v.readDB.LatestClosings(ctx, int32(v.thresholds.MaxClosings))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	all := make([]model.Closing, len(rows))
	byName := make(map[string]*model.Closing, len(rows))
	for i, r := range rows {
		all[i] = model.Closing{Resource: r.Resource, Since: r.Since.Time, Until: r.Until.Time}
		byName[r.Resource] = &all[i]
	}
	if access.From(ctx).IsRestricted() {
		return all, nil
	}
	closers, err := v.readDB.Closers(ctx, db.ClosersParams{Since: rows[len(rows)-1].Since, MaxRows: int32(v.thresholds.MaxClosings)})
	if err != nil {
		return nil, err
	}
	for _, c := range closers {
		name := c.Note[:max(strings.LastIndex(c.Note, " until "), 0)]
		if closing := byName[name]; closing != nil && !c.At.Time.Before(closing.Since) {
			closing.Cause = "closed by " + cmp.Or(c.Author, "hand")
			closing.ByPerson = true
		}
	}
	return all, v.addRefusals(ctx, byName)
}

// addRefusals sets the cause of each closing that no person has made. It is the provider's
// refusal in the error of a job that uses the resource.
func (v *Views) addRefusals(ctx context.Context, byName map[string]*model.Closing) error {
	streams, err := v.readDB.StreamEnds(ctx, int32(v.thresholds.MaxStreamsRead))
	if err != nil {
		return err
	}
	var sinceClosing streamSample
	var closingOfPart []*model.Closing
	for _, s := range streams {
		names, err := v.resourcesOfStream(ctx, s)
		if err != nil {
			return err
		}
		for _, name := range names {
			if closing := byName[name]; closing != nil && closing.Cause == "" && len(closingOfPart) < v.thresholds.MaxStreamsRead {
				sinceClosing.add(s, closing.Since)
				closingOfPart = append(closingOfPart, closing)
			}
		}
	}
	heldBack, err := sinceClosing.readHeldBack(ctx, v.readDB, []string{errcode.Held}, maxSampledJobsOfClosing, 0)
	for _, r := range heldBack {
		if r.Declined {
			continue
		}
		closingOfPart[r.Part-1].Cause = refusalIn(r.Error)
		closingOfPart[r.Part-1].ByProvider = !r.Held
	}
	return err
}

// addHeldBackProblems adds a problem for each kind that has held-back or declined jobs in the sample.
func (v *Views) addHeldBackProblems(ctx context.Context, notDue *streamSample, found *model.Problems) error {
	rows, err := notDue.readHeldBack(ctx, v.readDB, heldBackCodes, maxSampledJobs, v.thresholds.MaxDelayedJobs)
	if err != nil {
		return err
	}
	byKind := map[string]*heddlev1.Problem{}
	var declined []declinedWork
	for _, r := range rows {
		if r.Declined {
			declined = append(declined, declinedWork{
				route: notDue.Routes[r.Part-1], count: r.Jobs, more: r.Jobs == int64(notDue.MaxRows), error: r.Error, first: r.Since.Time, last: r.FinishedAt.Time,
			})
			continue
		}
		if r.CodecFailed && found.At.Sub(r.Since.Time) < firstFailureGrace {
			continue // during a deploy, the next worker may have the key
		}
		route, err := v.writer.Route(ctx, notDue.Routes[r.Part-1])
		if err != nil {
			return err
		}
		p := byKind[route.Kind]
		if p == nil {
			p = &heddlev1.Problem{
				Type:    heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK,
				Subject: route.Kind,
				Title:   route.Kind + " is held back",
				Count:   &heddlev1.Count{},
				First:   tables.ProtoTimeOfColumn(r.Since),
				Ongoing: true,
				Path:    "/jobs?state=scheduled,retryable&q=" + url.QueryEscape(searchWord("kind", route.Kind)),
			}
			byKind[route.Kind] = p
			found.All = append(found.All, p)
		}
		p.Count.N += r.Jobs
		p.Count.More = p.Count.More || r.Jobs == int64(notDue.MaxRows)
		p.Cause = refusalIn(r.Error)
		p.Last = tables.ProtoTimeOfColumn(r.FinishedAt)
		if r.Since.Time.Before(p.First.AsTime()) {
			p.First = tables.ProtoTimeOfColumn(r.Since)
		}
	}
	return v.addDeclinedProblems(ctx, declined, found)
}

// HeldJobs returns up to maxJobs jobs of a kind that their workers have held before a time, and that are not due yet.
func (v *Views) HeldJobs(ctx context.Context, kind string, before time.Time, maxJobs int32) ([]model.OperationJob, error) {
	rows, err := v.mainDB.HeldJobs(ctx, db.HeldJobsParams{
		Kind:    kind,
		Before:  tables.TimeParam(before),
		MaxRows: maxJobs,
	})
	jobs := make([]model.OperationJob, len(rows))
	for i, r := range rows {
		jobs[i].ID = uid.Job{Workflow: r.WorkflowID, Node: r.Node}
	}
	return jobs, err
}

// refusalIn returns the provider's reason from the error of an attempt that was held back.
func refusalIn(text string) string {
	return cmp.Or(errtext.WhyTurnedAway(text), "a job was rejected or throttled")
}

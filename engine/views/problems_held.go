package views

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
)

// Jobs that a provider has turned away have not failed, and no index has just them. They are looked
// for where they were put: behind the due jobs of their stream if the resource was closed, and
// otherwise among the next ones that become due.

const (
	// closingsRead bounds the closed resources.
	closingsRead = 1000
	// A look reads from leastOfStream to mostOfStream jobs of a stream, or to mostOfClosed for the cause of a closing.
	leastOfStream, mostOfStream, mostOfClosed = 5, 1000, 100
)

// turnedAway adds the resources that are closed, and the kinds whose jobs are held back without one.
func (v *Views) turnedAway(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	streams, err := v.rdb.StreamEnds(ctx, streamsCounted)
	if err != nil {
		return err
	}
	if err := v.closed(ctx, found); err != nil {
		return err
	}
	var later sample
	for _, s := range streams {
		if s.Last.Time.After(found.At) && (search.WithoutKey == "" || s.Key != search.WithoutKey) {
			later.add(s, time.Time{})
		}
	}
	return v.heldBack(ctx, &later, found)
}

// sample names parts of streams.
type sample struct{ db.TurnedAwayFromParams }

// add adds the jobs of a stream from a time on or, if that is zero, those that are not due.
func (p *sample) add(s db.StreamEndsRow, from time.Time) {
	p.Routes, p.Keys, p.Priorities = append(p.Routes, s.Route), append(p.Keys, s.Key), append(p.Priorities, s.Priority)
	p.Froms = append(p.Froms, pgtype.Timestamptz{Time: from, Valid: !from.IsZero()})
}

// read returns what was turned away among the first jobs of each part.
func (p *sample) read(ctx context.Context, q *db.Queries, most int) ([]db.TurnedAwayFromRow, error) {
	if len(p.Routes) == 0 {
		return nil, nil
	}
	p.Mark, p.MaxRows = retry.MailsHeld, int32(min(most, max(leastOfStream, counted/len(p.Routes))))
	return q.TurnedAwayFrom(ctx, p.TurnedAwayFromParams)
}

// closed adds the resources that are closed, with who has closed them or what they have answered.
func (v *Views) closed(ctx context.Context, found *model.Problems) error {
	closings, err := v.Closings(ctx)
	for _, c := range closings {
		found.All = append(found.All, &heddlev1.Problem{
			Type: heddlev1.ProblemType_PROBLEM_TYPE_CLOSED, Subject: c.Resource, Title: c.Resource + " is closed", Cause: c.Cause,
			First: timestamppb.New(c.Since), Until: timestamppb.New(c.Until), Ongoing: true, Path: "/limits?prefix=" + url.QueryEscape(c.Resource),
		})
	}
	return err
}

// Closings returns the resources that are closed, and why.
func (v *Views) Closings(ctx context.Context) ([]model.Closing, error) {
	rows, err := v.rdb.LatestClosings(ctx, closingsRead)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	all, byName := make([]model.Closing, len(rows)), make(map[string]*model.Closing, len(rows))
	for i, r := range rows {
		all[i] = model.Closing{Resource: r.Resource, Since: r.Since.Time, Until: r.Until.Time}
		byName[r.Resource] = &all[i]
	}
	closers, err := v.rdb.Closers(ctx, db.ClosersParams{Since: rows[len(rows)-1].Since, MaxRows: closingsRead})
	if err != nil {
		return nil, err
	}
	for _, c := range closers {
		name := c.Note[:max(strings.LastIndex(c.Note, " until "), 0)]
		if p := byName[name]; p != nil && !c.At.Time.Before(p.Since) {
			p.Cause, p.ByPerson = "closed by "+cmp.Or(c.Author, "hand"), true
		}
	}
	return all, v.addRefusals(ctx, byName)
}

// addRefusals tells the closings that jobs have made what those jobs were told.
func (v *Views) addRefusals(ctx context.Context, byName map[string]*model.Closing) error {
	streams, err := v.rdb.StreamEnds(ctx, streamsCounted)
	if err != nil {
		return err
	}
	var behind sample
	var of []*model.Closing
	for _, s := range streams {
		route, err := v.writer.Route(ctx, s.Route)
		if err != nil {
			return err
		}
		lane := resource.Unpack(s.Key)
		for _, name := range append(lane.Names(), resource.Queue+route.Queue, resource.Kind+route.Kind) {
			if p := byName[name]; p != nil && p.Cause == "" && len(of) < streamsCounted {
				behind.add(s, p.Since)
				of = append(of, p)
			}
		}
	}
	away, err := behind.read(ctx, v.rdb, mostOfClosed)
	for _, r := range away {
		of[r.Part-1].Cause, of[r.Part-1].Refusal = refusal(r.Error), r.Error
	}
	return err
}

// heldBack adds a problem for each kind with jobs that were turned away and wait for their time.
func (v *Views) heldBack(ctx context.Context, later *sample, found *model.Problems) error {
	rows, err := later.read(ctx, v.rdb, mostOfStream)
	if err != nil {
		return err
	}
	byKind := map[string]*heddlev1.Problem{}
	for _, r := range rows {
		route, err := v.writer.Route(ctx, later.Routes[r.Part-1])
		if err != nil {
			return err
		}
		p := byKind[route.Kind]
		if p == nil {
			p = &heddlev1.Problem{
				Type: heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK, Subject: route.Kind, Title: route.Kind + " is held back", Count: &heddlev1.Count{},
				First: tables.ProtoTimeOfColumn(r.Since), Ongoing: true, Path: "/jobs?state=scheduled,retryable&q=" + url.QueryEscape(searchWord("kind", route.Kind)),
			}
			byKind[route.Kind], found.All = p, append(found.All, p)
		}
		p.Count.N += r.Jobs
		p.Count.More = p.Count.More || r.Jobs == int64(later.MaxRows)
		p.Cause, p.Last = refusal(r.Error), tables.ProtoTimeOfColumn(r.FinishedAt)
		if r.Since.Time.Before(p.First.AsTime()) {
			p.First = tables.ProtoTimeOfColumn(r.Since)
		}
	}
	return nil
}

// HeldMails returns mails that the ready-made worker has put off before a time, and that are not due yet.
func (v *Views) HeldMails(ctx context.Context, before time.Time, maxJobs int32) ([]model.OperationJob, error) {
	rows, err := v.db.HeldMails(ctx, db.HeldMailsParams{Kind: retry.MailKind, Mark: retry.MailsHeld, Before: tables.TimeParam(before), MaxRows: maxJobs})
	jobs := make([]model.OperationJob, len(rows))
	for i, r := range rows {
		jobs[i].ID = uid.Job{Workflow: r.WorkflowID, Node: r.Node}
	}
	return jobs, err
}

// refusal is why a job was turned away, from the error of that attempt.
func refusal(text string) string { return cmp.Or(retry.Reason(text), "a job was turned away") }

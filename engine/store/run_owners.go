package store

import (
	"context"
	"errors"
	"slices"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/reach"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// DecideClaims says for each claim whether its run is in the reach of its caller.
func (s *Store) DecideClaims(ctx context.Context, claims []model.Claim) ([]model.Reach, error) {
	return reach.Decide(ctx, s.queries, claims)
}

// ownerOf returns who owns a run that author submits. by is nil unless the author is restricted. The other tokens get to own
// their runs too, since one may become restricted later. Without tokens, nobody can, so no owner is stored.
func (s *Store) ownerOf(by *model.Restriction, author string) string {
	switch {
	case by != nil:
		return by.Caller
	case s.config.HasTokens && access.MayNameToken(author):
		return author
	}
	return ""
}

// ownersOf returns the rows of run_owners for those plans that have an owner.
func ownersOf(lists ...[]*create.Plan) (rows db.AddOwnersParams) {
	for _, plans := range lists {
		for _, p := range plans {
			if p.Owner != "" {
				rows.Ids = append(rows.Ids, p.ID)
				rows.Owners = append(rows.Owners, p.Owner)
			}
		}
	}
	return rows
}

// addOwners stores who owns the runs that a transaction creates. It must not get repeats, or a caller could come to own
// a run by submitting its id.
func addOwners(ctx context.Context, q *db.Queries, created ...[]*create.Plan) error {
	rows := ownersOf(created...)
	if len(rows.Ids) == 0 {
		return nil
	}
	return q.AddOwners(ctx, rows)
}

// denyForeignAddressees refuses the messages of restricted senders for which findAddressees has found a run out of their
// reach, and returns todo without them. That includes repeats, whose senders would otherwise get another's reply.
func denyForeignAddressees(ctx context.Context, q *db.Queries, posts []model.Post, results []model.Posted, todo []int) ([]int, error) {
	var claims []model.Claim
	var indexes []int
	for i := range posts {
		if needsClaim(&posts[i], results[i].Err) {
			claims = append(claims, model.Claim{By: posts[i].Sender, Run: results[i].Run, AsHandler: posts[i].OutboxRow != 0})
			indexes = append(indexes, i)
		}
	}
	answers, err := reach.Decide(ctx, q, claims)
	for k, answer := range answers {
		post := &posts[indexes[k]]
		result := &results[indexes[k]]
		switch {
		case answer == model.InReach:
		case answer != model.OutOfReach && errors.Is(result.Err, model.ErrNotFound):
		case post.Key != "":
			*result = model.Posted{Err: post.Sender.DenyKey(post.Key)}
		default:
			*result = model.Posted{Err: post.Sender.DenyRun(post.To.Workflow)}
		}
	}
	return slices.DeleteFunc(todo, func(i int) bool { return results[i].Err != nil }), err
}

// needsClaim reports whether the run of a message must be in the reach of its sender. found is the error of findAddressees.
// A flow may also tell the runs of which its worker could take a job. For a worker without a scope, those are all.
func needsClaim(post *model.Post, found error) bool {
	switch {
	case post.Sender == nil, errors.Is(found, model.ErrNotStarted):
		return false
	case post.OutboxRow == 0:
		return true
	}
	takesAnyJob := post.Sender.RunsJobs && len(post.Sender.Queues) == 0
	return !takesAnyJob && !errors.Is(found, model.ErrNotFound) && !errors.Is(found, model.ErrKeyBusy)
}

// mayInheritMessages reports whether a new run, which is one of submissions, may get the unread messages of a failed run.
func mayInheritMessages(ctx context.Context, q *db.Queries, submissions []model.Submission, run, failed uid.Workflow) (bool, error) {
	by := submissions[slices.IndexFunc(submissions, func(sub model.Submission) bool { return sub.ID == run })].By
	if by == nil {
		return true, nil
	}
	answers, err := reach.Decide(ctx, q, []model.Claim{{By: by, Run: failed}})
	return err == nil && answers[0] == model.InReach, err
}

// removeOwnersOfRemovedRuns deletes the owners of the runs with ids below before that retention has removed.
func (s *Store) removeOwnersOfRemovedRuns(ctx context.Context, before uid.Workflow) error {
	params := db.RemoveOwnersOfRemovedRunsParams{BeforeID: before, MaxRows: retentionMaxLoneJobs}
	for {
		last, err := s.queries.RemoveOwnersOfRemovedRuns(ctx, params)
		if err != nil || len(last) == 0 {
			return err
		}
		params.AfterID = last[0]
	}
}

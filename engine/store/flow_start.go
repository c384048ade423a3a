package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Start creates the runs of messages that Post has answered with model.ErrNotStarted, each with
// its message, and corrects those answers. The runs must have new ids.
func (s *Store) Start(ctx context.Context, reign model.Reign, posts []model.Post, out []model.Posted) ([]model.Submitted, error) {
	var subs []model.Submission
	var at []int
	asked := map[string]bool{}
	for i := range out {
		if !errors.Is(out[i].Err, model.ErrNotStarted) {
			continue
		}
		out[i].Err = model.ErrKeyBusy
		if !asked[posts[i].Key] {
			asked[posts[i].Key] = true
			subs, at = append(subs, *posts[i].Start), append(at, i)
		}
	}
	if len(subs) == 0 {
		return nil, nil
	}
	var made *Creation
	err := s.Within(ctx, reign, func(tx pgx.Tx) (err error) {
		made, err = s.CreateWithin(ctx, tx, subs)
		if err != nil {
			return err
		}
		var put messageRows
		for k, b := range made.Each() {
			switch a := &out[at[k]]; {
			case b.Joined || b.Moving:
			case b.Err != nil:
				a.Err = b.Err
			default:
				a.Run, a.Stored, a.Started, a.Err = b.Run, true, true, nil
				put.add(new(firstMessage(&posts[at[k]])), a, 1)
			}
		}
		if err := adoptUnread(ctx, db.New(tx), put.WorkflowIds); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, db.PutMessagesSQL, put.args()...)
		return err
	})
	if err != nil {
		for _, i := range at {
			out[i] = model.Posted{Err: err}
		}
		return nil, err
	}
	return made.Committed(), nil
}

// adoptUnread gives new runs the messages that follow their keys and that a failed run has left unread, so that no
// later message overtakes those.
func adoptUnread(ctx context.Context, q *db.Queries, runs []uid.Workflow) error {
	rows, err := q.FailedRunsWithMail(ctx, db.FailedRunsWithMailParams{Ids: runs, MaxMessages: flow.Messages, MaxBytes: flow.MailBytes})
	if err != nil || len(rows) == 0 {
		return err
	}
	var mailboxes handOvers
	for _, row := range rows {
		mailboxes.add(row.Failed, row.ID, handOver{followers: true})
	}
	return q.HandOverMailboxes(ctx, db.HandOverMailboxesParams(mailboxes))
}

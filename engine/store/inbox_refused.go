package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// Submissions of the inbox that turn out to be at fault have been committed by
// their users, who look for them under their ids. So they are kept as lone jobs
// that have failed, with tables.FlagRefused: people and programs find the reason there.

// refusalRoute is the queue and kind under which refusals are listed.
var refusalRoute = create.Route{Queue: create.DefaultQueue, Kind: "heddle.submission"}

// maxRefusalBytes is how many bytes of a reason are kept.
const maxRefusalBytes = 4 << 10

// prepareRefusals collects what has to be kept, and makes sure that there is a place
// for it. An id outside the window has no partition: its refusal is only logged.
func (s *Store) prepareRefusals(ctx context.Context, out []model.Submitted, writtenAt map[uid.Workflow]time.Time) (p db.KeepRefusalsParams, err error) {
	for i := range out {
		id, why := out[i].ID, out[i].Err
		if !errors.Is(why, model.ErrInvalid) && !errors.Is(why, model.ErrKeyTaken) || checkID(id, writtenAt[id]) != nil {
			continue
		}
		if err := s.ensureDay(ctx, tables.DayOf(uid.Time(id))); err != nil {
			return p, err
		}
		p.Ids, p.Errors = append(p.Ids, id), append(p.Errors, refusalText(why))
	}
	if len(p.Ids) == 0 {
		return p, nil
	}
	if err := s.routes.Add(ctx, []create.Route{refusalRoute}); err != nil {
		return p, err
	}
	p.Route, _ = s.routes.ID(refusalRoute)
	return p, nil
}

// refusalText is what is kept of the reason: text that fits into a row.
func refusalText(why error) string {
	text := "the submission was refused: " + strings.TrimPrefix(why.Error(), model.ErrInvalid.Error()+": ")
	if len(text) > maxRefusalBytes {
		text = text[:maxRefusalBytes] + "..."
	}
	return textcut.ForPostgres(text)
}

// isRefusal reports whether what looks like a lone job stands for a submission
// that was refused. Nothing can be done to it but to delete it.
func (g *graph) isRefusal() bool { return g.rows[1].flags&tables.FlagRefused != 0 }

var errNothingToChange = fmt.Errorf("%w: the submission was refused, so there is no job to change; submit the work again", model.ErrRefused)

// replaceRefusals submits again what only a refusal of the same id stood in the
// way of.
func (s *Store) replaceRefusals(ctx context.Context, subs []model.Submission, out []model.Submitted, writtenAt func(uid.Workflow) time.Time) {
	var takenIDs []uid.Workflow
	for i := range out {
		if errors.Is(out[i].Err, model.ErrAlreadyExists) && !errors.Is(out[i].Err, model.ErrKeyTaken) {
			takenIDs = append(takenIDs, out[i].ID)
		}
	}
	if len(takenIDs) == 0 {
		return
	}
	freedIDs, err := s.queries.ForgetRefusals(ctx, takenIDs)
	if err != nil || len(freedIDs) == 0 {
		return // they exist already, as far as anybody knows
	}
	var resubmitted []model.Submission
	var indexes []int
	for i := range out {
		for _, id := range freedIDs {
			if out[i].ID == id && errors.Is(out[i].Err, model.ErrAlreadyExists) {
				resubmitted, indexes = append(resubmitted, subs[i]), append(indexes, i)
			}
		}
	}
	for i, done := range s.submitOnce(ctx, resubmitted, writtenAt) {
		out[indexes[i]] = done
	}
}

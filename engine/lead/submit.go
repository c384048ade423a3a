package lead

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// submitter writes workflows and hands what can start to the dispatcher, here or
// on the node that leads, which would find it by itself a second later.
type submitter struct{ w *Leader }

var _ api.Submitter = submitter{}

// Submit implements api.Submitter.
func (s submitter) Submit(ctx context.Context, subs []model.Submission) []model.Submitted {
	if slices.ContainsFunc(subs, func(sub model.Submission) bool { return s.w.features.newer(&sub) }) {
		out := make([]model.Submitted, len(subs))
		rest, at := s.w.refuseNewer(ctx, subs, out)
		for i, done := range s.submit(ctx, rest) {
			out[at[i]] = done
		}
		return out
	}
	return s.submit(ctx, subs)
}

func (s submitter) submit(ctx context.Context, subs []model.Submission) []model.Submitted {
	mark := s.w.node.Begin()
	done := s.w.store.Submit(ctx, subs)
	s.w.submitted(mark, done)
	return done
}

// SubmitStream implements api.Submitter.
func (s submitter) SubmitStream(ctx context.Context, header model.Submission, next func() (*model.Chunk, error)) (model.Submitted, error) {
	if err := s.w.may(ctx, &header); err != nil {
		return model.Submitted{}, err
	}
	mark := s.w.node.Begin()
	done, err := s.w.store.SubmitStream(ctx, header, func() (*model.Chunk, error) {
		chunk, err := next()
		if err == nil {
			err = s.w.mayAdd(ctx, chunk.Nodes)
		}
		return chunk, err
	})
	if err != nil {
		s.w.node.End(mark)
		return done, err
	}
	s.w.submitted(mark, []model.Submitted{done})
	return done, nil
}

// submitted hands the rows of committed submissions to the dispatcher.
func (w *Leader) submitted(mark raftsched.Mark, done []model.Submitted) {
	var ready []dispatch.Row
	var lanes []dispatch.LanePriority
	touched, cascades := false, false
	rows := 0
	for i := range done {
		rows += len(done[i].Ready)
	}
	for i := range done {
		if done[i].Err != nil || !done[i].Created {
			continue
		}
		touched, cascades = true, cascades || done[i].Cascades
		if rows == len(done[i].Ready) { // all of them
			ready = done[i].Ready
		} else {
			ready = append(slices.Grow(ready, rows-len(ready)), done[i].Ready...)
		}
		lanes = append(lanes, done[i].Lanes...)
	}
	if !touched {
		w.node.End(mark)
		return
	}
	if epoch, _ := w.node.Leader(); epoch == 0 {
		w.hints.add(api.Hint{Lanes: append(lanes, streamsOf(ready)...), Cascades: cascades, Expires: firstExpiry(ready)})
		return
	}
	w.node.Done(raftsched.Done{Ready: tables.MarkNew(ready), Mark: mark})
	w.wakes.expect(ready)
	if len(lanes) > 0 {
		w.node.Hint(lanes)
	}
	if cascades {
		pace.Wake(w.wakes.cascades)
	}
}

// streamsOf names the lanes of rows, each once where they stand together.
func streamsOf(rows []dispatch.Row) []dispatch.LanePriority {
	var out []dispatch.LanePriority
	for i := range rows {
		lane := dispatch.LanePriority{Lane: rows[i].Lane, Priority: rows[i].Priority}
		if len(out) == 0 || out[len(out)-1] != lane {
			out = append(out, lane)
		}
	}
	return out
}

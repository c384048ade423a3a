package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/sqlstate"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxSubmitTries is how often a group is written again after errors that another
// try may not meet, and after a COMMIT in doubt.
const maxSubmitTries = 5

// commitGroups is the loop of one committer.
func (s *Store) commitGroups(queue *submitQueue) {
	for {
		group := queue.nextGroup()
		if group == nil {
			return
		}
		// Ids in order: two groups that hold the same ones wait for each other
		// in one direction only.
		slices.SortFunc(group, func(a, b *create.Plan) int { return uid.Compare(a.ID, b.ID) })
		s.commitGroup(group)
		for _, p := range group {
			p.Done()
		}
	}
}

// commitGroup writes a group and fills in every answer. It first writes as if
// all were new; whatever speaks against that, it asks again with the same ids,
// in the form that finds out what is there already.
func (s *Store) commitGroup(group []*create.Plan) {
	ctx := context.WithoutCancel(s.openCtx) // a closing store finishes what it has begun
	write, rewrite := s.writeNew, s.writeIdempotently
	if group[0].Unique != nil { // so have all
		write, rewrite = s.writeKeyed, s.writeKeyed
	} else if slices.ContainsFunc(group, func(p *create.Plan) bool { return p.Repeat || p.Doubt }) {
		write = rewrite
	}
	for try := 1; ; try++ {
		err := write(ctx, group)
		again := false
		switch code := pg.Code(err); {
		case err == nil:
			return
		case errors.Is(err, model.ErrOutdated):
		case errors.Is(err, model.ErrDoubt):
			for _, p := range group {
				p.Doubt = true
			}
			again = s.waitBeforeRetry(try)
		case code == pg.CodeUnique || pg.Passing(err):
			again = true
		case pg.LostConnection(err), sqlstate.Of(code).Renew:
			again = s.waitBeforeRetry(try) // before the COMMIT
		case len(group) > 1 && pg.CausedByData(err):
			for _, p := range group { // find out whose fault it is
				s.commitGroup([]*create.Plan{p})
			}
			return
		}
		if !again || try == maxSubmitTries {
			s.failGroup(group, err)
			return
		}
		write = rewrite
	}
}

// waitBeforeRetry waits longer with each try; false when the store closes, or the server is
// silent: then the callers had better try another node.
func (s *Store) waitBeforeRetry(try int) bool {
	if s.server.Gone() {
		return false
	}
	timer := time.NewTimer(time.Duration(try*try) * 50 * time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.openCtx.Done():
		return false
	}
}

func (s *Store) failGroup(group []*create.Plan, err error) {
	for _, p := range group {
		p.Out = model.Submitted{ID: p.ID, Err: submitError(p.ID, err)}
	}
}

// splitGraphsAndLone splits a group.
func splitGraphsAndLone(group []*create.Plan) (graphs, lone []*create.Plan) {
	for _, p := range group {
		if p.Lone {
			lone = append(lone, p)
		} else {
			graphs = append(graphs, p)
		}
	}
	return graphs, lone
}

func planIDs(plans []*create.Plan) []uid.Workflow {
	ids := make([]uid.Workflow, len(plans))
	for i, p := range plans {
		ids[i] = p.ID
	}
	return ids
}

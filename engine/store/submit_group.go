package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxSubmitTries is how often a group is written at most, if it fails with transient errors or a doubtful COMMIT.
const maxSubmitTries = 5

// commitGroups is the loop of one committer. It writes the groups of a queue until that is closed and empty.
func (s *Store) commitGroups(queue *submitQueue) {
	for {
		group := queue.nextGroup()
		if group == nil {
			return
		}
		// Two groups may have the same ids. If they inserted them in different orders, they could deadlock.
		slices.SortFunc(group, func(a, b *create.Plan) int { return uid.Compare(a.ID, b.ID) })
		s.commitGroup(group)
		for _, p := range group {
			p.OnResult()
		}
	}
}

// commitGroup writes a group, and sets the result of each plan. The first try usually assumes that all ids are new,
// which is faster. Later tries check which submissions are stored already, so none is written twice (I8).
func (s *Store) commitGroup(group []*create.Plan) {
	ctx := context.WithoutCancel(s.openCtx) // a closing store finishes what it has begun
	write := s.writeNew
	writeOnRetry := s.writeIdempotently
	switch {
	case group[0].Unique != nil: // submissions with unique keys have their own queue, so all of the group have one
		write = s.writeKeyed
		writeOnRetry = s.writeKeyed
	case slices.ContainsFunc(group, mayBeStored):
		write = writeOnRetry
	}
	for try := 1; ; try++ {
		err := write(ctx, group)
		shouldRetry := false
		switch code := pg.Code(err); {
		case err == nil:
			return
		case errors.Is(err, model.ErrOutdated): // the plans have wrong numbers of routes, so another try cannot help
		case errors.Is(err, model.ErrDoubt):
			for _, p := range group {
				p.HadDoubtfulCommit = true
			}
			shouldRetry = s.waitBeforeRetry(try)
		case code == pg.CodeUnique || pg.Passing(err):
			shouldRetry = true
		case pg.LostConnection(err), sqlstate.Of(code).Renew: // the connection has failed before the COMMIT
			shouldRetry = s.waitBeforeRetry(try)
		case len(group) > 1 && pg.MayConcernOneRow(err):
			// Each submission gets a transaction of its own, so that only those fail which are at fault.
			for _, p := range group {
				s.commitGroup([]*create.Plan{p})
			}
			return
		}
		if !shouldRetry || try == maxSubmitTries {
			s.failGroup(group, err)
			return
		}
		write = writeOnRetry
	}
}

// mayBeStored reports whether an earlier try, of the submitter or of this engine, may have written the submission.
func mayBeStored(p *create.Plan) bool { return p.Repeat || p.HadDoubtfulCommit }

// waitBeforeRetry sleeps, for longer with each try, and reports whether another try should follow. It returns false if
// the store closes or Postgres has stopped answering, so that the submitters can soon try another engine.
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

// failGroup makes err the result of every plan of a group.
func (s *Store) failGroup(group []*create.Plan, err error) {
	for _, p := range group {
		p.Result = model.Submitted{ID: p.ID, Err: submitError(p.ID, err)}
	}
}

// splitGraphsAndLone divides plans into those of graphs and those of lone jobs.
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

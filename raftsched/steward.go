package raftsched

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	stewardInterval = 250 * time.Millisecond
	// maxPromotionLag: a non-voter that misses at most so many entries, at two looks in
	// a row, is made a voter.
	maxPromotionLag    = 64
	stateCheckInterval = 10 * time.Second
)

// runSteward keeps the cluster's house while this node leads: addresses, voters,
// members' records, features, and the comparison of the states. What it does
// not manage is looked at again at its next round.
func (r *reign) runSteward() {
	tick := time.NewTicker(stewardInterval)
	defer tick.Stop()
	caughtUp := map[raft.ServerID]bool{} // non-voters that had caught up at the last look
	comparedAt := time.Now()
	for {
		select {
		case <-r.ctx.Done():
			return
		case <-tick.C:
		}
		err := r.node.changeMembers(r.ctx, func(ctx context.Context, _ *reign) error { return r.maintainMembers(ctx, caughtUp) })
		if err == nil {
			err = r.raiseFeatures()
		}
		if err == nil && time.Since(comparedAt) >= stateCheckInterval {
			comparedAt = time.Now()
			err = r.compareStates()
		}
		if err != nil && r.ctx.Err() == nil {
			r.node.cfg.Logger.Warn("cannot bring the members up to date", "error", err)
		}
	}
}

// maintainMembers corrects this node's address, promotes who has caught up, and
// drops records of who has gone.
func (r *reign) maintainMembers(ctx context.Context, caughtUp map[raft.ServerID]bool) error {
	n := r.node
	servers := raftServers(n.raft)
	isMember := make(map[string]bool, len(servers))
	lastIndex := n.raft.LastIndex()
	for _, s := range servers {
		isMember[string(s.ID)] = true
		if s.ID == raft.ServerID(n.cfg.ID) && string(s.Address) != n.cfg.address() {
			if err := r.addVoter(ctx, n.cfg.ID, n.cfg.address()); err != nil {
				return err
			}
		}
		if s.Suffrage == raft.Voter {
			continue
		}
		if !n.isAlive(string(s.ID)) || n.contacts.Of(s.ID).Match+maxPromotionLag < lastIndex {
			delete(caughtUp, s.ID)
			continue
		}
		if !caughtUp[s.ID] {
			caughtUp[s.ID] = true
			continue
		}
		delete(caughtUp, s.ID)
		if err := r.addVoter(ctx, string(s.ID), string(s.Address)); err != nil {
			return err
		}
		n.cfg.Logger.Info("member became a voter", "member", string(s.ID))
	}
	var records []fsm.Member
	n.state.read(func(s *fsm.State) { records = s.Members() })
	for _, m := range records {
		if !isMember[m.ID] {
			if _, err := r.commitContext(ctx, fsm.RemoveMember{ID: m.ID}); err != nil {
				return err
			}
		}
	}
	return nil
}

// raiseFeatures to what all members understand by their records.
func (r *reign) raiseFeatures() error {
	n := r.node
	servers := raftServers(n.raft)
	newLevels := map[string]uint64{}
	n.state.read(func(s *fsm.State) {
		for name, level := range n.cfg.Features {
			for _, server := range servers {
				m, _ := s.Member(string(server.ID))
				level = min(level, m.Features[name])
			}
			if level > s.Feature(name) && name != fsm.Abilities {
				newLevels[name] = level
			}
		}
	})
	if n.cfg.Agree != nil && len(newLevels) > 0 {
		var err error
		newLevels, err = n.cfg.Agree(r.ctx, newLevels)
		if err != nil {
			return err
		}
	}
	for name, level := range newLevels {
		if _, err := r.commit(fsm.SetFeature{Name: name, Level: level}); err != nil {
			return err
		}
		n.cfg.Logger.Info("feature in use", "feature", name, "level", level)
	}
	return nil
}

// compareStates has all nodes compare their states (I11), if anything has happened
// since the last time.
func (r *reign) compareStates() error {
	var check fsm.Check
	due := false
	r.node.state.read(func(s *fsm.State) {
		check = s.Checked()
		due = s.Feature(fsm.FeatureCheck) > 0 && s.Index() > check.Index
	})
	if !due {
		return nil
	}
	_, err := r.commit(check)
	return err
}

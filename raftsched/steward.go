package raftsched

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	stewardInterval = 250 * time.Millisecond
	// maxPromotionLag is how many entries a non-voter may be behind and still count as caught up. It is promoted
	// if it has caught up at two ticks in a row.
	maxPromotionLag = 64
	// stateCheckInterval is how often the nodes compare the hashes of their replicated states.
	stateCheckInterval = 10 * time.Second
)

// runSteward does the leader's periodic work on the cluster until the reign ends: it maintains the members, raises
// the levels of features, and has the nodes compare their states. What fails is tried again at a later tick.
func (r *reign) runSteward() {
	tick := time.NewTicker(stewardInterval)
	defer tick.Stop()
	caughtUp := map[raft.ServerID]bool{} // the non-voters that had caught up at the previous tick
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
			r.node.cfg.Logger.Warn("cannot update or check the state of the cluster members", "error", err)
		}
	}
}

// maintainMembers corrects this node's address in Raft's configuration, promotes the non-voters that have caught
// up, and deletes the records of nodes that are no longer members.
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

// raiseFeatures raises each feature to the highest level that all members understand, according to their records.
// It leaves out ability.Feature.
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
			if level > s.Feature(name) && name != ability.Feature {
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

// compareStates commits the last hash of this node's state, which each node compares with its own (I11). It does
// nothing if no entry has been applied since that hash.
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

package seat

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/network/reach"
)

const (
	// probeInterval is the pause between two probes of another replica, and probeTimeout limits each.
	probeInterval = time.Second
	probeTimeout  = time.Second
	// probeValidity is how long an incoming probe proves that its sender can call this replica.
	probeValidity = 2*probeInterval + probeTimeout
	// missDelay is how long the leader's survey may take to show that calls have started to fail.
	missDelay = probeValidity + probeInterval
)

// leaderMisses counts the probes in a row that have not reached a leader. The count restarts for each new leader, or
// replicas that cannot call each other would keep taking the seat from one another.
type leaderMisses struct {
	leader string
	count  int
	outage reach.Outage // only used while this replica is the leader
}

// probeLeader calls the leader. If that fails several times, and this replica is better placed, it lets the next poll
// take the seat.
//
// A replica learns who can call it from the probes that arrive. So one that misses the leader probes all others too, and
// so does a leader that no majority has called.
func (s *Seat) probeLeader() {
	s.mu.Lock()
	seen := s.lastSeen
	s.mu.Unlock()
	if s.leaderMisses.leader != seen.holder {
		s.leaderMisses = leaderMisses{leader: seen.holder}
	}
	if seen.holder == s.cfg.Self.Name {
		s.surveyOwnReach()
	}
	isMissed := s.probe(seen.holder, s.probeTargets(seen.holder))
	var termToDepose int64
	// The leader is probed once more, because the evidence for this replica may come from a network that was just repaired.
	if isMissed && s.leaderMisses.count >= reach.Rounds && s.isBetterPlaced(seen) && s.probe(seen.holder, []string{seen.holder}) {
		termToDepose = seen.term
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.termToDepose = termToDepose
}

// probe calls the targets, and reports whether the call to the leader has failed. An unknown result leaves the count of
// misses unchanged, so that an overloaded replica still comes to a decision.
func (s *Seat) probe(leader string, targets []string) bool {
	results := reach.Probe(s.ctx, targets, probeTimeout, s.cfg.Reaches)
	if slices.ContainsFunc(targets, func(name string) bool { return results[name] }) {
		s.replicas.hadContact.Store(true)
	}
	switch {
	case results.Missed(leader):
		s.leaderMisses.count++
		s.publishMissedLeader(leader)
	case results[leader] || s.leaderMisses.count == 0:
		s.leaderMisses.count = 0
		s.publishMissedLeader("")
	}
	return results.Missed(leader)
}

// surveyOwnReach records for Reachability whether the other replicas miss this one, which is the leader.
func (s *Seat) surveyOwnReach() {
	self, startedAt := s.cfg.Self.Name, time.Now()
	if !s.survey(self).Reachable(self) {
		ctx, cancel := context.WithTimeout(s.ctx, queryTimeout)
		defer cancel()
		if s.readReplicas(ctx) != nil {
			return
		}
	}
	isMissed := s.replicas.hadContact.Load() && s.leaderMisses.outage.Observe(s.survey(self), self, s.log)
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	s.replicas.surveyedAt = startedAt
	if isMissed {
		s.replicas.missedAt = startedAt
	}
}

// Reachability implements raftsched.Config.Reachability. The outcome is known once a majority has probed this replica,
// or the others have had time to report their failures.
func (s *Seat) Reachability(since time.Time) (isKnown bool, missedAt time.Time) {
	self := s.cfg.Self.Name
	isReached := s.surveySince(self, since).Reachable(self)
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	if time.Since(s.replicas.missedAt) < missDelay {
		return true, time.Now() // a result stays valid until the next survey, which may be more than two short TTLs away
	}
	return isReached || s.replicas.surveyedAt.Sub(since) >= missDelay, s.replicas.missedAt
}

// probeTargets returns the replicas that probeLeader has to call.
func (s *Seat) probeTargets(leader string) []string {
	self := s.cfg.Self.Name
	if leader == "" {
		return nil
	}
	if leader != self && s.leaderMisses.count == 0 {
		return []string{leader}
	}
	survey := s.survey(leader)
	if leader == self && survey.Reachable(self) {
		return nil
	}
	delete(survey, self)
	return slices.Collect(maps.Keys(survey))
}

// isBetterPlaced reports whether this replica should take the seat from a leader that it cannot call.
func (s *Seat) isBetterPlaced(seen seatState) bool {
	self, hasWorkers := s.cfg.Self.Name, s.cfg.Called()
	if hasWorkers && !seen.hasWorkers {
		return true
	}
	ctx, cancel := context.WithTimeout(s.ctx, probeTimeout)
	defer cancel()
	if s.readReplicas(ctx) != nil {
		return false
	}
	survey := s.survey(seen.holder)
	// A leader whose workers cannot follow would take the seat back, by the condition above.
	strandsWorkers := seen.hasWorkers && !hasWorkers && !survey[seen.holder][self]
	return survey.ShouldReplace(seen.holder, self) && !strandsWorkers
}

// survey returns which of the live replicas miss the leader, and which can call this replica. A replica that has
// skipped a write of its row no longer counts, so that a dead one cannot delay the decision until sessions expire.
func (s *Seat) survey(leader string) reach.Survey {
	return s.surveySince(leader, time.Now().Add(-probeValidity))
}

// surveySince is like survey, but counts the incoming probes after the given time.
func (s *Seat) surveySince(leader string, since time.Time) reach.Survey {
	self := s.cfg.Self.Name
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	survey := reach.Survey{leader: nil}
	for _, r := range s.replicas.all {
		if s.replicas.readAt.Sub(r.SeenAt) > 2*ownRowInterval {
			continue
		}
		results := reach.Results{}
		if r.Misses == leader {
			results[leader] = false
		}
		if s.replicas.probedAt[r.Name].After(since) {
			results[self] = true
		}
		survey[r.Name] = results
	}
	survey[self] = reach.Results{leader: s.replicas.missedLeader != leader} // newer than the row
	return survey
}

// ProbedBy records that a call of Config.Reaches on another replica has arrived here.
func (s *Seat) ProbedBy(name string) {
	s.replicas.hadContact.Store(true)
	s.replicas.mu.Lock()
	defer s.replicas.mu.Unlock()
	s.replicas.probedAt[name] = time.Now()
}

func (s *Seat) canReach(name string, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	return s.cfg.Reaches(ctx, name) == nil
}

// probeNewReplicas calls the replicas that have an API and have never answered. Clients are told only of those that have,
// because a copy of a database lists the replicas of the original.
func (s *Seat) probeNewReplicas() {
	var wg sync.WaitGroup
	s.replicas.mu.Lock()
	for _, r := range s.replicas.all {
		if r.API == "" || !r.Here || r.Name == s.cfg.Self.Name || s.replicas.hasAnswered[r.Name] {
			continue
		}
		wg.Go(func() {
			if !s.canReach(r.Name, probeTimeout) {
				return
			}
			s.replicas.mu.Lock()
			s.replicas.hasAnswered[r.Name] = true
			s.replicas.mu.Unlock()
			s.cfg.Changed()
		})
	}
	s.replicas.mu.Unlock()
	wg.Wait()
}

// publishMissedLeader notes which leader this replica cannot reach, for the next write of its row. An empty name means none.
func (s *Seat) publishMissedLeader(leader string) {
	s.replicas.mu.Lock()
	hasChanged := s.replicas.missedLeader != leader
	if hasChanged {
		s.replicas.missedLeader, s.replicas.ownRowWrittenAt = leader, time.Time{} // refreshReplicas writes the row at once
	}
	s.replicas.mu.Unlock()
	if hasChanged {
		s.cfg.Changed()
	}
}

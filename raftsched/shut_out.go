package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/internal/network/reach"
)

// While the leader fails its readiness checks, a load balancer sends it no calls, and heartbeats of healthy workers do not
// arrive. The same is true while a firewall blocks calls to the leader. The silence of a worker then proves nothing.
// This file decides when such a session must not be lost.

const (
	// shutOutTTLs is how many TTLs a session is still protected after the last failed check. The load balancer needs a
	// few successful checks, and the worker has to call again.
	shutOutTTLs = 2
	// maxShutOut is how long a silent session is protected if other workers get through. Its worker is then probably dead.
	maxShutOut = 15 * time.Minute
)

// mayBeShutOut reports whether an expired session may only be silent because the leader is, or recently was, unready or
// unreachable.
func (l *loop) mayBeShutOut(s *session) bool {
	silentSince := s.knownSince
	if s.lastHeartbeat.After(silentSince) {
		silentSince = s.lastHeartbeat
	}
	if l.mayBeUnreachable(silentSince, s.ttl) {
		return true
	}
	if l.cfg.LastUnready == nil {
		return false
	}
	unreadyAt := l.cfg.LastUnready()
	if l.now.Sub(unreadyAt) >= shutOutTTLs*s.ttl {
		return false
	}
	if !s.othersServedAt.After(silentSince) {
		if l.lastDelivery.Sub(silentSince) > maxShutOut {
			s.othersServedAt = l.now
		}
		return true
	}
	// The others may just have been quicker to return after the outage. That is ruled out once a later check has failed.
	return !unreadyAt.After(s.othersServedAt)
}

// mayBeUnreachable reports whether blocked calls to the leader may explain why a session is silent.
func (l *loop) mayBeUnreachable(silentSince time.Time, ttl time.Duration) bool {
	if l.now.Sub(silentSince) >= ttl+reach.MaxProtection {
		return false // a series of short outages must not keep a dead worker either
	}
	// With a short TTL, there may be no result yet from after the heartbeat became overdue.
	overdueAt := silentSince.Add(ttl / 2)
	isKnown, missedAt := !l.node.surveysVoters() || !l.reach.surveyedAt.Before(overdueAt), l.reach.missedAt
	if l.cfg.Reachability != nil {
		isKnown, missedAt = l.cfg.Reachability(overdueAt)
	}
	return !isKnown || l.now.Sub(missedAt) < shutOutTTLs*ttl
}

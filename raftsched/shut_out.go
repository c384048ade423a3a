package raftsched

import "time"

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
	if l.node.surveysVoters() && l.reach.surveyedAt.Before(silentSince.Add(s.ttl/2)) {
		return true // with a short TTL, no survey has finished since the heartbeat became overdue
	}
	unreadyAt := l.reach.missedAt
	if l.cfg.LastUnready != nil {
		if failedAt := l.cfg.LastUnready(); failedAt.After(unreadyAt) {
			unreadyAt = failedAt
		}
	}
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

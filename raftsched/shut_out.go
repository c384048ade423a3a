package raftsched

import "time"

// While the leader fails its readiness checks, a load balancer sends it no calls, and heartbeats of healthy workers do not
// arrive. Their silence then proves nothing. This file decides when such a session must not be lost.

const (
	// shutOutTTLs is how many TTLs a session is still protected after the last failed check. The load balancer needs a
	// few successful checks, and the worker has to call again.
	shutOutTTLs = 2
	// maxShutOut is how long a silent session is protected if other workers get through. Its worker is then probably dead.
	maxShutOut = 15 * time.Minute
)

// mayBeShutOut reports whether an expired session may only be silent because the leader is, or recently was, unready.
func (l *loop) mayBeShutOut(s *session) bool {
	if l.cfg.LastUnready == nil {
		return false
	}
	unreadyAt := l.cfg.LastUnready()
	if l.now.Sub(unreadyAt) >= shutOutTTLs*s.ttl {
		return false
	}
	silentSince := s.knownSince
	if s.lastHeartbeat.After(silentSince) {
		silentSince = s.lastHeartbeat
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

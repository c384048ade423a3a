package fsm

import (
	"strings"
	"time"
)

// ttlMark stands between the version of a session and its TTL. The API has never accepted it in a version.
const ttlMark = "\x00"

// WithTTL returns the Version of an OpenSession whose session has a TTL of its own. The TTL is
// part of that field so that earlier releases can read the log, and compute the same hash.
func WithTTL(version string, ttl time.Duration) string {
	if ttl <= 0 {
		return version
	}
	return version + ttlMark + ttl.String()
}

// splitTTL reverses WithTTL.
func splitTTL(logged string) (version string, ttl time.Duration) {
	version, text, found := strings.Cut(logged, ttlMark)
	if !found {
		return logged, 0
	}
	ttl, err := time.ParseDuration(text)
	if err != nil {
		return logged, 0
	}
	return version, ttl
}

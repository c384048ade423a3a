package fsm

import "strings"

// ownerMark stands between the process of a session and its owner. The API has never
// accepted it in a process, so a worker cannot name an owner itself.
const ownerMark = "\x00"

// WithOwner returns the Process of an OpenSession whose session has an owner. The owner is
// part of that field so that releases which know no owners can read the log.
func WithOwner(process, owner string) string { return process + ownerMark + owner }

// shown returns the session with its process and its owner apart, and likewise its version and its TTL.
func (se *session) shown() Session {
	out := se.Session
	out.Process, out.Owner, _ = strings.Cut(se.Process, ownerMark)
	out.Version, out.TTLMicros = splitTTL(se.Version)
	return out
}

// Package ability says what the engines of a cluster can do, as one level that rises with releases, and which programs
// are too old to work with this release. It starts no goroutine.
//
// Members only announce their level. It is never set in the Raft log, so the previous release can still read the log.
// The database stores the level that all members have had, and lets no engine below it lead: see cluster.Abilities.
// Work that a leader of the previous release would get wrong needs a new level, with a migration of its own.
package ability

import "regexp"

// Level is what an engine can do. Each level includes those below it.
type Level = uint64

const (
	// Oldest is the level of the previous release. No engine below it may lead, so work of this level needs no check.
	Oldest = 12
	// SafeRepairs is the level from which a leader omits dangerous jobs from a retry, and refuses conflicting repairs.
	SafeRepairs = 13
	// TypedValues is the level from which a leader accepts the marks of package typed.
	TypedValues = 13
	// Moves is the level from which a leader can move jobs to another queue or priority.
	Moves = 13
	// WorkflowTenants is the level from which a leader gives added jobs the tenant of their workflow.
	WorkflowTenants = 13
	// Now is the level of this build.
	Now = 13
)

// Feature is the name under which a member announces its level among its features.
const Feature = "abilities"

// OfFeatures returns the level that a member announces.
func OfFeatures(features map[string]uint64) Level { return features[Feature] }

// IsBelow reports whether a member is known to be below a level. One that has not introduced itself yet is not.
// An engine within a program may have no version.
func IsBelow(version string, features map[string]uint64, level Level) bool {
	introduced := version != "" || len(features) > 0
	return introduced && OfFeatures(features) < level
}

// Revision is the revision of the worker protocol. See PollResponse.revision.
const Revision = 3

// oldSDK matches the versions that the Go and TypeScript SDKs sent before release 0.8.0, which introduced Revision.
var oldSDK = regexp.MustCompile(`^(0\.1|typescript)$|^(go|typescript) v0\.[67]\.`)

// IsOldSDK reports whether a worker's version is that of an SDK which is too old for this release. Such a worker
// would get some jobs wrong, for example by sending a corrected campaign with its old text.
func IsOldSDK(version string) bool { return oldSDK.MatchString(version) }

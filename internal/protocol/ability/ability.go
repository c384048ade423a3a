// Package ability answers what the engines of a cluster can do, as one level that rises with releases. It starts no
// goroutine.
//
// Released programs expect that answer in four forms: the features of a member, two flags in the state of a flow, the
// revision of the workers' protocol, and the comment of the table submissions. This package translates between them and
// the level. All other Go code compares a level with one of the constants here. The SQL in queries/ has two levels as
// numbers, which a test here checks. The TypeScript SDK and the admin page each have such a file, ability.ts.
//
// Members only announce their level. It is never set in the Raft log, so it keeps no earlier release from reading the
// log. The database stores the level that all members have had, and lets no engine below it lead: see cluster.Abilities.
// Work that an older leader would get wrong needs a new level, with a migration of its own.
package ability

import (
	"fmt"
	"strings"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Level is what an engine can do. Each level includes those below it.
type Level = uint64

const (
	// Oldest is the level of release 0.4.0, which has unique keys, schedules, limits, steps, waits, flows and tags.
	// Work of this level is never refused.
	Oldest = 3
	// FlowNotes stores the undo functions that a flow owes and the notes of its calls, and marks its end.
	FlowNotes = 4
	// RaisesLevel raises the level in use when it leads. Under an earlier leader, the followers do.
	RaisesLevel = 4
	// WholeFlows keeps one mailbox for all runs of a chain, and knows the filters and operations for where flows stand.
	WholeFlows = 5
	// LeaveOut never starts a job that was left out.
	LeaveOut = 6
	// Owners gives the owners of a run to the runs that follow it.
	Owners = 7
	// Together ends the waits for other runs, delivers what flows send to each other, and stores the codes of errors.
	Together = 8
	// Languages keeps the rules that programs in other languages rely on, such as the stored defaults of kinds.
	Languages = 9
	// Operations finishes an operation that has a scope, or that takes workflows by their tag.
	Operations = 10
	// Batches knows producers, fail-fast batches, concurrency, jobs that skip themselves, additions in parts,
	// reruns, resets in steps, and the repairs of the batches of flows.
	Batches = 11
	// Order keeps jobs in order after a failure, a cancel or a repair: it starts waiters, skips obsolete nodes,
	// and carries out owed retries. It also reads results and steps for several handlers at once.
	Order = 12

	// Now is the level of this build.
	Now = Order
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

// Member is an engine, as the API describes it.
type Member interface {
	GetId() string
	GetVersion() string
	GetFeatures() map[string]uint64
}

// CheckMembers returns an error if a member is known to be below a level. what names the work that needs the level.
func CheckMembers[M Member](members []M, level Level, what string) error {
	for _, m := range members {
		if IsBelow(m.GetVersion(), m.GetFeatures(), level) {
			return Unsupported(m.GetId(), m.GetVersion(), what)
		}
	}
	return nil
}

// Unsupported returns the error for work that a member is too old for. The version may be empty.
func Unsupported(member, version, what string) error {
	if version != "" {
		member += " (version " + version + ")"
	}
	return fmt.Errorf("engine %s does not support %s; upgrade it", member, what)
}

// Flagged is the state of a flow, or the response to a poll. A response without flows leaves keeps_notes out.
type Flagged interface {
	GetKeepsNotes() bool
	GetTogether() bool
}

// Flags returns the fields of a Flagged that announce a level.
func Flags(level Level) (keepsNotes, together bool) { return level >= FlowNotes, level >= Together }

// OfFlags returns the highest level that a Flagged vouches for.
func OfFlags(m Flagged) Level {
	switch {
	case m.GetTogether():
		return Together
	case m.GetKeepsNotes():
		return FlowNotes
	}
	return Oldest
}

// Revision returns the revision of the workers' protocol that announces a level. See PollResponse.revision.
func Revision(level Level) int32 {
	switch {
	case level >= Order:
		return 3
	case level >= Batches:
		return 2
	case level >= Languages:
		return 1
	}
	return 0
}

// OfPoll returns the highest level that the revision of the workers' protocol in a response vouches for.
func OfPoll(res *heddlev1.PollResponse) Level {
	switch revision := res.GetRevision(); {
	case revision >= 3:
		return Order
	case revision == 2:
		return Batches
	case revision == 1:
		return Languages
	}
	return Oldest
}

// These name, for errors, the nodes that need the levels Together and Batches.
const (
	RunWaits     = "waits for other runs"
	BatchOptions = "producers, fail-fast batches and the concurrency of batches"
)

// NeedsBatches reports whether a node has one of the BatchOptions.
func NeedsBatches(node *heddlev1.NodeSpec) bool {
	return node.GetProducer() || node.GetBatch().GetFailFast() || node.GetBatch().GetConcurrency() != 0
}

// The comment of the table submissions announces a level by these clauses. The functions of the schema and released
// programs look for them one by one, and for lastClause at the end.
const (
	oldestClauses   = " and knows limits and knows waits and looks again and frees keys and runs flows and tags workflows" + jsonClause
	jsonClause      = " and reads JSON"
	togetherClause  = " and links runs"
	languagesClause = " and hashes arguments"
	batchesClause   = " and controls batches"
	lastClause      = " and takes unique keys"
)

// CommentLevels are the levels that the comment tells apart, in rising order.
var CommentLevels = []Level{Oldest, Together, Languages, Batches}

// Clauses returns the end of a comment that announces a level. It is empty below Oldest.
func Clauses(level Level) string {
	switch {
	case level >= Batches:
		return oldestClauses + togetherClause + languagesClause + batchesClause + lastClause
	case level >= Languages:
		return oldestClauses + togetherClause + languagesClause + lastClause
	case level >= Together:
		return oldestClauses + togetherClause + lastClause
	case level >= Oldest:
		return oldestClauses + lastClause
	}
	return ""
}

// ClausesIn returns those clauses of a comment that this release knows. An earlier release may have written only some
// clauses of a level. Those of a newer release are left out, since this engine could not do what they announce.
func ClausesIn(comment string) string {
	const and = " and "
	var known strings.Builder
	for _, words := range strings.Split(Clauses(Now), and)[1:] {
		if strings.Contains(comment+and, and+words+and) {
			known.WriteString(and + words)
		}
	}
	return known.String()
}

// OfComment returns the highest level that a comment vouches for, or 0.
func OfComment(comment string) Level {
	switch {
	case !strings.Contains(comment, jsonClause):
		return 0
	case !strings.Contains(comment, togetherClause):
		return Oldest
	case !strings.Contains(comment, languagesClause):
		return Together
	case !strings.Contains(comment, batchesClause):
		return Languages
	}
	return Batches
}

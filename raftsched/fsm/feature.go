package fsm

import (
	"errors"
	"fmt"
)

// ErrFeature: the cluster uses something that this build does not understand.
var ErrFeature = errors.New("feature of a newer version")

const (
	// FeatureCheck: Check entries are written.
	FeatureCheck = "check"
	// FeatureUnique: work may have unique keys, which every leader sets free.
	FeatureUnique = "unique"
	// FeatureSchedules: there may be schedules, which every leader keeps.
	FeatureSchedules = "schedules"
	// FeatureLimits: jobs may use limited resources, which every leader counts.
	FeatureLimits = "limits"
	// FeatureSteps: handlers may store steps and finish their jobs themselves, which
	// every leader heeds.
	FeatureSteps = "steps"
	// FeatureWaits: nodes may wait for signals and times, which every leader ends.
	FeatureWaits = "waits"

	// Abilities is what a member can do with stored work, as one level that rises with releases. Members only tell
	// it. It is never set in the log, so it keeps no earlier release from reading the log. The database stores the level
	// that all members have had, and lets no engine below it lead.
	Abilities = "abilities"
	// AbilitiesNow is the level of this build. 1: cron expressions with L, W, #, + and ranges that wrap; unique
	// keys that a failure frees. 2: flows. 3: tags of workflows, and the index of tags. 4: the notes of flows.
	// 5: mailboxes that belong to a chain, and operations by where flows stand. 6: jobs that are left out.
	// 7: the owners of runs. 8: runs that follow each other, and flows that work together. 9: stored defaults of kinds.
	// 10: operations under a scope, and on workflows by their tag.
	AbilitiesNow   = AbilitiesOperations
	AbilitiesFlows = 2
	AbilitiesTags  = 3
	// AbilitiesJSON reads what the function heddle_submit of the schema has written.
	AbilitiesJSON = 3
	// AbilitiesRunOnCreate starts a run when a schedule with that option is created.
	AbilitiesRunOnCreate = 3
	// AbilitiesFlowNotes stores the undo functions that a flow owes and the notes of its calls, and marks its end.
	AbilitiesFlowNotes = 4
	// AbilitiesWholeFlows keeps one mailbox for all runs of a chain, and knows the filters and operations for where flows stand.
	AbilitiesWholeFlows = 5
	// AbilitiesLeaveOut never starts a job that was left out.
	AbilitiesLeaveOut = 6
	// AbilitiesOwners gives the owners of a run to the runs that follow it.
	AbilitiesOwners = 7
	// AbilitiesTogether ends the waits for other runs, and delivers what flows send to each other.
	AbilitiesTogether = 8
	// AbilitiesLanguages keeps the rules that programs in other languages rely on, such as the stored defaults of kinds.
	AbilitiesLanguages = 9
	// AbilitiesOperations finishes an operation that has a scope, or that takes workflows by their tag.
	AbilitiesOperations = 10
)

// Features this build understands, each up to a level. What changes the meaning
// of the log or of snapshots is a new name here, or a higher level; it is used
// once every member understands it and a SetFeature says so.
func Features() map[string]uint64 {
	return map[string]uint64{FeatureCheck: 1, FeatureUnique: 1, FeatureSchedules: 1, FeatureLimits: 1, FeatureSteps: 1, FeatureWaits: 1, Abilities: AbilitiesNow}
}

// Below reports whether a member is known to be below a level of Abilities. One that has not introduced itself yet is not.
// An engine within a program may have no version.
func (m Member) Below(level uint64) bool {
	introduced := m.Version != "" || len(m.Features) > 0
	return introduced && m.Features[Abilities] < level
}

// understands tells by an error which feature is beyond this state's.
func (s *State) understands(name string, level uint64) error {
	if most := s.understood[name]; level > most {
		return fmt.Errorf("%w: %q at level %d, this version knows it up to level %d: upgrade this node", ErrFeature, name, level, most)
	}
	return nil
}

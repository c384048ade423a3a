package schema

import (
	"testing"
	"time"
)

// WaitForParting sets how long Up and Down wait for engines that are stopping.
func WaitForParting(t *testing.T, d time.Duration) {
	before := partingWait
	t.Cleanup(func() { partingWait = before })
	partingWait = d
}

// LastInOneTransaction is the last migration that may read tables while it holds locks.
const LastInOneTransaction = lastInOneTransaction

// LockedPart returns the statements of a migration that an upgrade runs in a transaction, and those that build its other indexes.
func LockedPart(m Migration) (statements string, builds []string) {
	statements, indexes := splitIndexes(m.Up)
	for _, x := range indexes {
		builds = append(builds, x.create+" "+x.name+" ON "+x.table+x.definition)
	}
	return statements, builds
}

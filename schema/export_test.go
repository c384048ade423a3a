package schema

import (
	"testing"
	"time"
)

// WaitForParting sets how long Down waits for engines that are stopping.
func WaitForParting(t *testing.T, d time.Duration) {
	before := partingWait
	t.Cleanup(func() { partingWait = before })
	partingWait = d
}

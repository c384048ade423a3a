// Package cluster tests how engines form a cluster, elect a leader and forward calls. The engines run inside the test's process.
// The packages below it run them as processes, to inject faults and to upgrade.
package cluster

import (
	"os"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.MainWithoutLeaks(m)) }

// limit is far beyond what anything takes on a busy machine.
const limit = await.Patience

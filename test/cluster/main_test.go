// Package cluster tests how engines form a cluster, elect a leader and forward calls. The engines run inside the test's process.
// The packages below it run them as processes, to inject faults and to upgrade.
package cluster

import (
	"context"
	"os"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.MainWithoutLeaks(m)) }

// limit is far beyond what anything takes on a busy machine.
const limit = await.Patience

const stateSucceeded = heddlev1.State_STATE_SUCCEEDED

func ok(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return enginetest.Succeed("") }

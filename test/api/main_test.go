// Package api tests the engine from outside: through its HTTP API, and as a Go library.
package api

import (
	"os"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.MainWithoutLeaks(m)) }

// limit is far beyond what anything takes on a busy machine.
const limit = await.Patience

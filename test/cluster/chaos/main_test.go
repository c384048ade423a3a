package chaos

import (
	"os"
	"testing"

	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

func TestMain(m *testing.M) {
	rig.Main(map[string]rig.Part{submitterPart: playSubmitter})
	os.Exit(harness.MainWithoutLeaks(m))
}

package faults

import (
	"os"
	"testing"

	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

func TestMain(m *testing.M) {
	rig.Main(map[string]rig.Part{producerPart: playProducer})
	os.Exit(harness.MainWithoutLeaks(m))
}

package dag_test

import (
	"testing"

	"github.com/heddle-io/heddle/internal/test/mutants"
)

// TestMutants checks the deliberate bugs in testdata/mutants.txt. "make test-mutants" also compiles and runs them.
func TestMutants(t *testing.T) { mutants.Check(t, "..") }

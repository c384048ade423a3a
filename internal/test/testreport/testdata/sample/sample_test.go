// Package sample is the input of testreport's tests.
package sample

import (
	"testing"

	"github.com/heddle-io/heddle/internal/test/installed"
)

func TestPasses(*testing.T) {}

func TestFails(t *testing.T) { t.Error("this failure is expected") }

func TestNeedsATool(t *testing.T) { installed.Program(t, "no-such-program") }

var hasRun bool

func TestBreaksOnce(t *testing.T) {
	if !hasRun {
		t.Error("this failure is expected")
	}
	hasRun = true
}

package wallclock

import (
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyTheWallClockMoves(t *testing.T) {
	const day = 24 * time.Hour
	if err := Follow(filepath.Join(t.TempDir(), "clock")); err != nil {
		t.Fatal(err)
	}
	before := time.Now()
	Turn(3 * day)
	after := time.Now()
	Turn(0)
	if moved := after.Round(0).Sub(before.Round(0)).Round(day); moved != 3*day {
		t.Errorf("the wall clock has moved by %v, want three days", moved)
	}
	if moved := after.Sub(before).Round(day); moved != 0 {
		t.Errorf("the monotonic clock has moved by %v", moved)
	}
}

package chaos

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// TestChaosOfHistory restores backups, fails over to standbys that lag, adopts the database and sets its clock, under
// workers that stay alive and have jobs running. Each adoption changes the kind of the engines, and the two
// rounds begin with different kinds: so each kind meets each upheaval.
func TestChaosOfHistory(t *testing.T) {
	if *minutes == 0 {
		rounds.Long(t)
	}
	for name, discover := range map[string]bool{"replicas first": true, "a configured cluster first": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(s *Setup) { s.Standby, s.Clock, s.Discover = true, true, discover })
			if err := w.Upheave(t.Context(), testWriter{t}, time.Duration(*minutes*float64(time.Minute)/4)); err != nil {
				t.Fatal(err)
			}
			for _, line := range w.Ended() {
				t.Error(line)
			}
			w.compareHashes(t)
		})
	}
}

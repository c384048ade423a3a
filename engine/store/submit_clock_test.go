package store

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// What goes to the database anyway finds out that its clock was set back: the
// store is made to believe that it was an hour ahead a moment ago.
func TestSubmissionsCorrectTheClock(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	for name, act := range map[string]func(){
		"a lone job": func() { submitOne(t, s, lone("mail")) },
		"a graph":    func() { submitOne(t, s, graphOf([]model.NewNode{job("a")})) },
		"a walk": func() {
			if _, _, err := s.Walk(t.Context(), dispatch.LanePriority{}, true, 1, 1); err != nil {
				t.Fatal(err)
			}
		},
	} {
		ago := time.Now().Add(-time.Second) // it is time for a reading
		s.clock.Set(ago.Add(time.Hour), ago)
		act()
		if late := time.Until(time.UnixMicro(submitOne(t, s, lone("mail")).Ready[0].RunAt)); late > time.Second {
			t.Errorf("%s: the next job is due in %v", name, late)
		}
	}
}

package logthrottle

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// The first of a kind are said, the last of them tells for how long the rest is
// left out, and the next one how many that were.
func TestFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Few
		say := func(kind string, want Turn) {
			t.Helper()
			if got := f.Say(kind); got != want {
				t.Errorf("%s: %+v, want %+v", kind, got, want)
			}
		}
		for range perMinute - 1 {
			say("a", Turn{Say: true})
		}
		time.Sleep(pause / 4)
		say("a", Turn{Say: true, Quiet: pause * 3 / 4})
		say("a", Turn{})
		say("a", Turn{})
		say("b", Turn{Say: true})
		time.Sleep(pause)
		say("a", Turn{Say: true, Left: 2})
		say("a", Turn{Say: true})
		for i := range 3 * most {
			f.Say(fmt.Sprint(i))
			if len(f.kinds) > most {
				t.Fatalf("%d kinds are remembered", len(f.kinds))
			}
		}
	})
}

package logthrottle

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// What repeats is said once in a while, and whoever makes up what is new each
// time does not fill the memory.
func TestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Log
		for i := range 10 * most {
			what := fmt.Sprint("x", i)
			if !l.News(what) || l.News(what) {
				t.Fatalf("%s is to be said once", what)
			}
			if n := len(l.said); n > most {
				t.Fatalf("%d things are remembered", n)
			}
		}
		last := fmt.Sprint("x", 10*most-1)
		time.Sleep(pause)
		if !l.News(last) {
			t.Error("it is not said again after a while")
		}
	})
}

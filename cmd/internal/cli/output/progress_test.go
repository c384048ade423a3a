package output

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressRedrawsOnATerminal(t *testing.T) {
	var out strings.Builder
	p := Screen{Writer: &out, Width: 12}.Progress()
	p.Show("1 of 1,000")
	p.Show("2\x1b")
	p.Say("stays")
	p.Show("much too long for it")
	if want := "\r1 of 1,000\r2\uFFFD        \r  \rstays\n\rmuch...r it"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestProgressInAPipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := Screen{Writer: &out}.Progress()
		for second := range 25 {
			p.Show(fmt.Sprint(second))
			time.Sleep(time.Second)
		}
		p.Clear()
		if want := "10\n20\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}

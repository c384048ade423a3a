package output

import (
	"fmt"
	"strings"
	"time"
)

// progressEvery is the time between two lines of progress in a pipe.
const progressEvery = 10 * time.Second

// Progress shows how far something is. On a terminal it is one line that redraws itself.
// In a pipe it is a new line every ten seconds.
type Progress struct {
	screen Screen
	drawn  int       // width of the line that is on the terminal
	next   time.Time // of the next line in a pipe
}

// Progress starts to show progress.
func (s Screen) Progress() *Progress {
	return &Progress{screen: s, next: time.Now().Add(progressEvery)}
}

// Show replaces what was shown before.
func (p *Progress) Show(text string) {
	text = Plain(text)
	if p.screen.Width > 0 {
		text = cut(text, p.screen.Width-1) // some terminals begin a new line after the last column
		fmt.Fprint(p.screen, "\r"+text+strings.Repeat(" ", max(p.drawn-Width(text), 0)))
		p.drawn = Width(text)
	} else if now := time.Now(); !now.Before(p.next) {
		fmt.Fprintln(p.screen, text)
		p.next = now.Add(progressEvery)
	}
}

// Clear removes the line from a terminal, so that something else can be printed.
func (p *Progress) Clear() {
	if p.drawn > 0 {
		fmt.Fprint(p.screen, "\r"+strings.Repeat(" ", p.drawn)+"\r")
		p.drawn = 0
	}
}

// Say prints lines that stay.
func (p *Progress) Say(lines ...string) {
	p.Clear()
	for _, line := range lines {
		fmt.Fprintln(p.screen, Plain(line))
	}
}

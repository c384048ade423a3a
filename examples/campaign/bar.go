package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	heddle "github.com/heddle-io/heddle/sdk"
)

// bar shows the progress of each batch in turn. On a terminal, it redraws one line per batch. Otherwise it prints a
// line for every 20% of progress.
type bar struct {
	out   io.Writer
	tty   bool
	batch string
	fifth int64
	drawn int // columns of the line on the terminal
}

func newBar(out io.Writer) *bar {
	f, ok := out.(*os.File)
	return &bar{out: out, tty: ok && terminal(f)}
}

func terminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func (b *bar) show(batch string, c heddle.Counts) {
	const width = 20
	if batch != b.batch {
		b.end()
		b.batch, b.fifth = batch, -1
	}
	line := fmt.Sprintf("%s: %d of %d finished, %d to be retried, %d failed", batch, c.Ended(), c.Total, c.Retryable, c.Failed)
	if b.tty {
		done := int(c.Ended() * width / c.Total)
		b.draw(strings.Repeat("█", done) + strings.Repeat("·", width-done) + " " + line)
		return
	}
	if fifth := c.Ended() * 5 / c.Total; fifth != b.fifth {
		b.fifth = fifth
		fmt.Fprintln(b.out, line)
	}
}

func (b *bar) note(text string) {
	if b.tty {
		b.draw("")
		fmt.Fprint(b.out, "\r")
	}
	fmt.Fprintln(b.out, text)
}

// draw overwrites the last line. It avoids escape sequences, which some Windows consoles show as text.
func (b *bar) draw(line string) {
	fmt.Fprintf(b.out, "\r%-*s", b.drawn, line)
	b.drawn = len([]rune(line))
}

// end keeps the line that was drawn last.
func (b *bar) end() {
	if b.drawn > 0 {
		fmt.Fprintln(b.out)
		b.drawn = 0
	}
}

package dispatch

import (
	"encoding/binary"
	"slices"
	"sort"
)

// Compare orders cursors as the index of ready jobs does: by time, then workflow, then node.
func (c Cursor) Compare(o Cursor) int {
	switch {
	case c.RunAt != o.RunAt:
		if c.RunAt < o.RunAt {
			return -1
		}
		return 1
	case c.Job.Workflow != o.Job.Workflow:
		// Two numbers compare faster than 16 bytes.
		a, b := binary.BigEndian.Uint64(c.Job.Workflow[:8]), binary.BigEndian.Uint64(o.Job.Workflow[:8])
		if a == b {
			a, b = binary.BigEndian.Uint64(c.Job.Workflow[8:]), binary.BigEndian.Uint64(o.Job.Workflow[8:])
		}
		if a < b {
			return -1
		}
		return 1
	case c.Job.Node < o.Job.Node:
		return -1
	case c.Job.Node > o.Job.Node:
		return 1
	}
	return 0
}

// justBefore returns the position right in front of c. A read from there begins with the row at c.
func (c Cursor) justBefore() Cursor {
	c.Job.Node--
	return c
}

// windowEntry is a job in a window. It has a copy of the job's position, so that a search does not
// have to follow the pointer.
type windowEntry struct {
	pos Cursor
	job *job
}

// minWindow is how many rows a stream may keep, however many streams there are.
const minWindow = 4

// window holds the first ready rows of a stream, in order. Jobs are usually taken from its front.
type window struct {
	buf  []windowEntry
	head int // where the window begins in buf
}

func (w *window) len() int            { return len(w.buf) - w.head }
func (w *window) front() *windowEntry { return &w.buf[w.head] }
func (w *window) back() *windowEntry  { return &w.buf[len(w.buf)-1] }

// entries returns the content of the window, in order.
func (w *window) entries() []windowEntry { return w.buf[w.head:] }

func (w *window) popFront() windowEntry {
	e := w.buf[w.head]
	w.buf[w.head] = windowEntry{}
	w.head++
	if w.head == len(w.buf) {
		w.buf, w.head = w.buf[:0], 0
	}
	return e
}

func (w *window) popBack() windowEntry {
	last := len(w.buf) - 1
	e := w.buf[last]
	w.buf[last] = windowEntry{}
	w.buf = w.buf[:last]
	if w.head == last {
		w.buf, w.head = w.buf[:0], 0
	}
	return e
}

// search returns the index in entries of the first one that is not before pos.
func (w *window) search(pos Cursor) int {
	entries := w.entries()
	return sort.Search(len(entries), func(i int) bool { return entries[i].pos.Compare(pos) >= 0 })
}

// insert adds an entry at its position.
func (w *window) insert(e windowEntry) {
	if cap(w.buf) == 0 {
		w.buf = make([]windowEntry, 0, minWindow)
	}
	if w.len() == 0 || w.back().pos.Compare(e.pos) < 0 {
		w.compact()
		w.buf = append(w.buf, e)
		return
	}
	i := w.search(e.pos)
	if w.head > 0 && i < w.len()/2 { // it is cheaper to move the entries before it
		w.head--
		copy(w.buf[w.head:], w.buf[w.head+1:w.head+1+i])
		w.buf[w.head+i] = e
		return
	}
	w.compact()
	w.buf = slices.Insert(w.buf, w.head+i, e)
}

// compact moves the entries to the front of the buffer, if that is full and at least half of it
// is unused. The next append then need not grow it.
func (w *window) compact() {
	if len(w.buf) < cap(w.buf) || w.head < len(w.buf)/2 || w.head == 0 {
		return
	}
	n := copy(w.buf, w.entries())
	clear(w.buf[n:])
	w.buf, w.head = w.buf[:n], 0
}

// remove takes out the entry at pos, and reports whether there was one.
func (w *window) remove(pos Cursor) bool {
	i := w.search(pos)
	if i == w.len() || w.entries()[i].pos != pos {
		return false
	}
	if i == 0 {
		w.popFront()
		return true
	}
	w.buf = slices.Delete(w.buf, w.head+i, w.head+i+1)
	return true
}

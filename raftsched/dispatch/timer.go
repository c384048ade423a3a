package dispatch

import "math"

// noTimer is a time that never comes.
const noTimer = math.MaxInt64

// setStreamTimer sets when a stream is to be refreshed next, by the database's clock. noTimer stops its timer.
func (d *Dispatcher) setStreamTimer(s *stream, at int64) {
	isSet := s.timerIndex >= 0
	switch {
	case at == noTimer:
		if isSet {
			d.streamTimers.remove(s)
		}
	case !isSet:
		s.timerAt = at
		s.timerIndex = len(d.streamTimers)
		d.streamTimers = append(d.streamTimers, s)
		d.streamTimers.fix(s.timerIndex)
	case s.timerAt != at:
		s.timerAt = at
		d.streamTimers.fix(s.timerIndex)
	}
}

// fireStreamTimers refreshes the streams whose first row has become due, or that are to be read on.
func (d *Dispatcher) fireStreamTimers() {
	for len(d.streamTimers) > 0 && d.streamTimers[0].timerAt <= d.now {
		s := d.streamTimers[0]
		if s.resumeReadAt != 0 && s.resumeReadAt <= d.now {
			s.resumeReadAt = 0
			d.loadAfterChange(s)
		}
		d.refreshStream(s) // this moves or stops the timer
	}
}

// streamTimers is a binary min-heap of streams by timerAt. Each stream knows its index in it.
type streamTimers []*stream

func (h *streamTimers) remove(s *stream) {
	i, last := s.timerIndex, len(*h)-1
	h.swap(i, last)
	(*h)[last] = nil
	*h = (*h)[:last]
	s.timerIndex = -1
	if i < last {
		h.fix(i)
	}
}

func (h streamTimers) swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timerIndex = i
	h[j].timerIndex = j
}

// fix moves element i up or down until the heap is in order.
func (h streamTimers) fix(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if h[parent].timerAt <= h[i].timerAt {
			break
		}
		h.swap(i, parent)
		i = parent
	}
	for {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if right := child + 1; right < len(h) && h[right].timerAt < h[child].timerAt {
			child = right
		}
		if h[i].timerAt <= h[child].timerAt {
			return
		}
		h.swap(i, child)
		i = child
	}
}

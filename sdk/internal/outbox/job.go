package outbox

import (
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/textcut"
)

// JobBuffer is what one attempt has told and the engine does not have yet.
type JobBuffer struct {
	box *Outbox

	// mu guards the rest. With one mutex for all jobs, thousands of handlers would queue up
	// whenever its holder lost the processor, and the sender would wait behind them.
	mu         sync.Mutex
	count      int64 // lines so far
	head, tail lines // the first 100 and the last 900

	done, total int64
	note        string
	told        bool // there is progress
	changed     bool // and it is new
	ended       bool // the handler has returned
	queued      bool
	since       time.Time // when it was queued

	message message // belongs to Outbox.Run
}

// message is a job's part of a request. It is used again for each one: garbage is expensive in a
// worker with thousands of handlers, because the collector looks at all their stacks.
type message struct {
	news     heddlev1.JobNews
	lease    heddlev1.HeldLease
	progress heddlev1.JobProgress
	chunks   [2]heddlev1.LogChunk // of head and tail
	list     [2]*heddlev1.LogChunk
}

// NewJobBuffer returns a place for the news of an attempt.
func (o *Outbox) NewJobBuffer(l *heddlev1.Lease) *JobBuffer {
	j := &JobBuffer{box: o}
	j.message.lease = heddlev1.HeldLease{WorkflowId: l.GetWorkflowId(), Node: l.GetNode(), Lease: l.GetLease()}
	j.message.news = heddlev1.JobNews{
		Lease: &j.message.lease, Batch: l.GetBatch(), Attempt: l.GetAttempt(),
		Again: l.GetAttempt() > 1 || l.GetRunAtUs() > l.GetCreatedUs()+time.Second.Microseconds(),
	}
	return j
}

// Progress notes how far the handler is.
func (j *JobBuffer) Progress(done, total int64, note string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.told && !j.changed && j.done == done && j.total == total && j.note == note {
		return
	}
	j.done, j.total, j.note, j.told, j.changed = done, total, note, true, true
	j.queue()
}

// Log notes a line. Of lines that are neither among the first nor among the last ones, or
// that find no room, only the numbers remain.
func (j *JobBuffer) Log(at time.Time, level slog.Level, text []byte) {
	o := j.box
	j.mu.Lock()
	defer j.mu.Unlock()
	j.count++
	if o.isMuted() {
		return
	}
	for j.tail.n > 0 && (j.tail.n >= bounds.LogTail || o.isFull()) {
		_, size := j.tail.pop()
		o.use(-size)
	}
	if o.isFull() {
		return
	}
	l := &j.tail
	if j.count <= bounds.LogHead {
		l = &j.head
	}
	o.use(l.add(j.count, at, level, text))
	j.queue()
}

// End notes that the handler has returned.
func (j *JobBuffer) End() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ended = true
	j.queue()
}

// ResendProgress sends the progress of a running job again, for a new leader.
func (j *JobBuffer) ResendProgress() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.told && !j.ended {
		j.changed = true
		j.queue()
	}
}

// The rest is called with j.mu held.

// queue notes that the job has news.
func (j *JobBuffer) queue() {
	if !j.queued && !j.box.isMuted() {
		j.queued, j.since = true, time.Now()
		j.box.queue(j)
	}
}

// isDue reports whether the news is to be sent although many other jobs have some.
func (j *JobBuffer) isDue(old time.Time, followed map[string]bool) bool {
	return j.ended || !j.since.After(old) || j.head.size()+j.tail.size() >= manyBytes ||
		len(followed) > 0 && followed[string(j.message.lease.WorkflowId)]
}

func (j *JobBuffer) hasLines() bool { return j.head.n+j.tail.n > 0 }

// news takes out what is new, as far as there is room, or returns nil if nothing is. The lines
// are appended to text. The result is good until the next call.
func (j *JobBuffer) news(text *[]byte, room *int) *heddlev1.JobNews {
	m := &j.message
	n := &m.news
	n.Chunks, n.Progress = m.list[:0], nil
	*room -= 64
	for i, l := range []*lines{&j.head, &j.tail} {
		if l.n > 0 && *room > 0 {
			c := &m.chunks[i]
			c.First, c.Last, c.Lines = l.take(text, *room)
			*room -= len(c.Lines) + 16
			n.Chunks = append(n.Chunks, c)
		}
	}
	// The end comes with the last lines.
	n.Ended = j.ended && !j.hasLines()
	if j.told && (j.changed || n.Ended) {
		n.Progress = &m.progress
		m.progress.Done, m.progress.Total, m.progress.Note = j.done, j.total, noteText(j.note)
		*room -= len(n.Progress.Note) + 16
	}
	j.changed = false
	if n.Progress == nil && len(n.Chunks) == 0 {
		return nil
	}
	return n
}

// noteText makes a note that the wire and the database take.
func noteText(note string) string {
	return textcut.Prefix(textcut.ForPostgres(note), bounds.Note)
}

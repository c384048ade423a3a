package outbox

import (
	"log/slog"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/internal/bounds"
)

const (
	// Most jobs log a few lines between two requests. Those that log more get room for many at
	// once, and keep up to keptBytes of it while they run: to allocate for a line costs more than
	// to format it.
	firstBytes  = 512
	secondBytes = 2 << 10
	keptBytes   = 8 << 10

	// cutMark ends a line that was too long.
	cutMark = " (cut)"
)

// lines is a queue of log lines in the form in which they are sent: fields of a LogLines
// message.
type lines struct {
	n    int
	from int // in body: what lies before it is gone
	body []byte
}

func (l *lines) size() int { return len(l.body) - l.from }

// add appends a line, and returns how many bytes that took.
func (l *lines) add(number int64, at time.Time, level slog.Level, text []byte) int {
	mark := ""
	if len(text) > bounds.LogBytes {
		text, mark = text[:bounds.LogBytes-len(cutMark)], cutMark
	}
	size := len(text) + len(mark)
	us := uint64(at.UnixMicro())
	wide := uint64(int64(level)) // an int32 field: a negative one takes ten bytes
	fields := 4 + protowire.SizeVarint(uint64(number)) + protowire.SizeVarint(us) + protowire.SizeVarint(wide) + protowire.SizeBytes(size)
	all := 1 + protowire.SizeBytes(fields)
	if len(l.body)+all > cap(l.body) {
		l.grow(all)
	}
	b := protowire.AppendVarint(append(l.body, tag(1, protowire.BytesType)), uint64(fields))
	b = protowire.AppendVarint(append(b, tag(1, protowire.VarintType)), uint64(number))
	b = protowire.AppendVarint(append(b, tag(2, protowire.VarintType)), us)
	b = protowire.AppendVarint(append(b, tag(3, protowire.VarintType)), wide)
	b = protowire.AppendVarint(append(b, tag(4, protowire.BytesType)), uint64(size))
	l.body = append(append(b, text...), mark...)
	l.n++
	return all
}

// tag begins a field whose number is below 16.
func tag(field protowire.Number, t protowire.Type) byte { return byte(protowire.EncodeTag(field, t)) }

// grow makes room for more bytes.
func (l *lines) grow(more int) {
	least := secondBytes
	if l.body == nil {
		least = firstBytes
	}
	l.body, l.from = append(make([]byte, 0, max(least, 2*l.size()+more)), l.body[l.from:]...), 0
}

// pop removes the oldest line, and returns its number and how many bytes it had.
func (l *lines) pop() (number int64, size int) {
	line, size := protowire.ConsumeBytes(l.body[l.from+1:])
	n, _ := protowire.ConsumeVarint(line[1:])
	l.from += 1 + size
	l.n--
	if l.n == 0 {
		l.from, l.body = 0, l.body[:0]
		if cap(l.body) > keptBytes {
			l.body = nil
		}
	}
	return int64(n), 1 + size
}

// take moves the oldest lines to the end of text, until they fill room or none is left. There
// must be one at least. It returns the numbers of the first and the last one, and all of them.
func (l *lines) take(text *[]byte, room int) (first, last int64, taken []byte) {
	body := l.body[l.from:]
	first, size := l.pop()
	last = first
	for l.n > 0 && size < room {
		number, more := l.pop()
		last, size = number, size+more
	}
	*text = append(*text, body[:size]...)
	return first, last, (*text)[len(*text)-size:]
}

package outbox

import (
	"log/slog"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

const (
	// Most jobs log a few lines between two requests, so the first buffer is small. A job that logs more gets a larger
	// one, and keeps it while it is empty unless it exceeds maxIdleBufferBytes. Allocating for a
	// line costs more than formatting it.
	firstBufferBytes   = 512
	grownBufferBytes   = 2 << 10
	maxIdleBufferBytes = 8 << 10

	// cutMark ends a line that was too long.
	cutMark = " (cut)"
)

// lineQueue is a queue of log lines. It keeps them as they are sent: as the encoded fields of a LogLines message.
type lineQueue struct {
	count int
	start int // the offset of the oldest line in body; what lies before it has been removed
	body  []byte
}

func (q *lineQueue) size() int { return len(q.body) - q.start }

// add appends a line, and returns how many bytes that took.
func (q *lineQueue) add(number int64, at time.Time, level slog.Level, text []byte) int {
	mark := ""
	if len(text) > bounds.LogBytes {
		text = text[:bounds.LogBytes-len(cutMark)]
		mark = cutMark
	}
	textBytes := len(text) + len(mark)
	atUs := uint64(at.UnixMicro())
	levelVarint := uint64(int64(level)) // protobuf encodes a negative int32 with all 64 bits
	const tagBytes = 4                  // one for each field of the line
	lineBytes := tagBytes + protowire.SizeVarint(uint64(number)) + protowire.SizeVarint(atUs) + protowire.SizeVarint(levelVarint) + protowire.SizeBytes(textBytes)
	totalBytes := 1 + protowire.SizeBytes(lineBytes)
	if len(q.body)+totalBytes > cap(q.body) {
		q.grow(totalBytes)
	}
	b := protowire.AppendVarint(append(q.body, tag(1, protowire.BytesType)), uint64(lineBytes))
	b = protowire.AppendVarint(append(b, tag(1, protowire.VarintType)), uint64(number))
	b = protowire.AppendVarint(append(b, tag(2, protowire.VarintType)), atUs)
	b = protowire.AppendVarint(append(b, tag(3, protowire.VarintType)), levelVarint)
	b = protowire.AppendVarint(append(b, tag(4, protowire.BytesType)), uint64(textBytes))
	q.body = append(append(b, text...), mark...)
	q.count++
	return totalBytes
}

// tag returns the first byte of an encoded field. The field's number must be below 16.
func tag(field protowire.Number, t protowire.Type) byte { return byte(protowire.EncodeTag(field, t)) }

// grow moves the lines to a new buffer, which has space for at least moreBytes more.
func (q *lineQueue) grow(moreBytes int) {
	minBytes := grownBufferBytes
	if q.body == nil {
		minBytes = firstBufferBytes
	}
	buffer := make([]byte, 0, max(minBytes, 2*q.size()+moreBytes))
	q.body = append(buffer, q.body[q.start:]...)
	q.start = 0
}

// pop removes the oldest line, and returns its number and how many bytes it had.
func (q *lineQueue) pop() (number int64, size int) {
	line, size := protowire.ConsumeBytes(q.body[q.start+1:])
	n, _ := protowire.ConsumeVarint(line[1:])
	q.start += 1 + size
	q.count--
	if q.count == 0 {
		q.start = 0
		q.body = q.body[:0]
		if cap(q.body) > maxIdleBufferBytes {
			q.body = nil
		}
	}
	return int64(n), 1 + size
}

// moveTo moves the oldest lines to the end of text, until they have reached maxBytes or none is left. The queue must
// not be empty. It returns the numbers of the first and the last line, and the part of text that they take.
func (q *lineQueue) moveTo(text *[]byte, maxBytes int) (first, last int64, moved []byte) {
	body := q.body[q.start:]
	first, size := q.pop()
	last = first
	for q.count > 0 && size < maxBytes {
		number, lineBytes := q.pop()
		last = number
		size += lineBytes
	}
	*text = append(*text, body[:size]...)
	return first, last, (*text)[len(*text)-size:]
}

package api

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
)

const (
	// A message of freeBytes is read, and freeCost is spent on it, without asking a budget. That
	// is about what any call costs, and most need no more: they never wait.
	freeBytes = 16 << 10
	freeCost  = 64 << 10
	// Whoever holds memory while sending has sendTime, and a second more for each sendRate bytes.
	sendTime = 10 * time.Second
	sendRate = 32 << 10
	// compressed is the flag of an envelope whose message is.
	compressed = 0x01
)

// weighedBody is the body of a request. It hands on each message as it was sent, but only once
// all of it is there, it is within the limits, and there is memory to decode it.
type weighedBody struct {
	in     *intake
	method *method
	w      http.ResponseWriter
	r      *http.Request

	json, enveloped  bool
	reading, decoded share
	message          *bytes.Buffer // what is left of the present one; nil: there is none
	err              error         // follows it

	// The reader of a stream may outlast its call.
	mu    sync.Mutex
	ended bool
}

var messages = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// recycle keeps a buffer for the next message, unless it is rarely large.
func recycle(b *bytes.Buffer) {
	if b.Cap() <= 1<<20 {
		b.Reset()
		messages.Put(b)
	}
}

func newWeighedBody(in *intake, m *method, w http.ResponseWriter, r *http.Request) *weighedBody {
	kind := strings.ToLower(r.Header.Get("Content-Type"))
	b := &weighedBody{
		in: in, method: m, w: w, r: r, json: strings.Contains(kind, "json"),
		enveloped: strings.Contains(kind, "application/grpc") || strings.Contains(kind, "application/connect+"),
	}
	b.reading.of, b.decoded.of = m.lane.reading, m.lane.decoded
	return b
}

// Read implements io.Reader.
func (b *weighedBody) Read(p []byte) (int, error) {
	if b.message == nil && b.err == nil {
		b.message = messages.Get().(*bytes.Buffer)
		if b.enveloped {
			b.err = b.readEnvelope()
		} else {
			b.err = b.readWhole()
		}
		if refusal := (*connect.Error)(nil); errors.As(b.err, &refusal) {
			b.message.Reset()
			b.whileCalled(func() { b.in.linger(b.w, b.r) })
		}
	}
	if b.message == nil {
		return 0, b.err
	}
	n, _ := b.message.Read(p) // it fails only if it is empty
	if b.message.Len() == 0 {
		recycle(b.message)
		b.message = nil
		b.reading.release()
	}
	if n == 0 && b.message == nil {
		return 0, b.err
	}
	return n, nil
}

// Close implements io.Closer.
func (b *weighedBody) Close() error { return b.r.Body.Close() }

// end gives back the memory of a call that has ended.
func (b *weighedBody) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
	b.reading.end()
	b.decoded.end()
}

// whileCalled runs f, which uses the ResponseWriter, unless the call has ended.
func (b *weighedBody) whileCalled(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ended {
		f()
	}
}

// readWhole reads a body that is one message. It returns io.EOF if all is well.
func (b *weighedBody) readWhole() error {
	most, size := b.method.most, int(b.r.ContentLength)
	if b.r.ContentLength > int64(most) {
		return tooLarge(most)
	}
	var err error
	if size >= 0 {
		err = b.fill(size, true)
	} else if err = b.fill(min(most+1, freeBytes), false); err == nil && b.message.Len() <= most {
		err = b.fill(most+1-freeBytes, false)
	}
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		b.message.Reset()
		return err
	case b.message.Len() > most:
		return tooLarge(most)
	}
	if err := b.weigh(b.message.Bytes(), b.r.Header.Get("Content-Encoding") == "gzip"); err != nil {
		return err
	}
	return io.EOF
}

// readEnvelope reads the next message of a body that is made of envelopes.
func (b *weighedBody) readEnvelope() error {
	if b.method.stream {
		b.decoded.release() // the handler is done with the one before
	}
	if err := b.fill(envelopeHead, true); err != nil {
		return err
	}
	flags, size := b.message.Bytes()[0], binary.BigEndian.Uint32(b.message.Bytes()[1:])
	switch {
	case flags&^compressed != 0:
		return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("%#x are not the flags of a message; check the content-type", flags))
	case int64(size) > int64(b.method.most):
		return tooLarge(b.method.most)
	}
	if err := b.fill(int(size), true); err != nil {
		return err
	}
	return b.weigh(b.message.Bytes()[envelopeHead:], flags == compressed)
}

// fill reads so many bytes more, or up to the end of the body. exact: the caller has announced them.
func (b *weighedBody) fill(n int, exact bool) error {
	if n > freeBytes {
		// A request that waits unread holds up the others on its HTTP/2 connection. So only
		// streams wait, which may be hard to send again.
		var err error
		if b.method.stream {
			err = b.reading.await(b.r.Context(), n)
		} else {
			err = b.reading.try(n)
		}
		if err != nil {
			return err
		}
	}
	timed := n > freeBytes || b.method.open
	if timed {
		b.deadline(time.Now().Add(timeToSend(n)))
	}
	if exact {
		b.message.Grow(n + bytes.MinRead)
	}
	_, err := io.CopyN(b.message, b.r.Body, int64(n))
	if errors.Is(err, os.ErrDeadlineExceeded) && timed {
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("the request did not arrive within %v; send it again", timeToSend(n)))
	}
	if timed {
		b.deadline(time.Time{})
	}
	return err
}

func timeToSend(bytes int) time.Duration { return sendTime + time.Duration(bytes/sendRate)*time.Second }

func (b *weighedBody) deadline(at time.Time) {
	b.whileCalled(func() { _ = http.NewResponseController(b.w).SetReadDeadline(at) }) // a program's own server may have none
}

// weighQuery weighs the message of a GET, which is in its URL.
func (b *weighedBody) weighQuery() error {
	query := b.r.URL.Query()
	message := []byte(query.Get("message"))
	if query.Get("base64") == "1" {
		// What comes before a mistake is weighed. Connect reports the mistake.
		message, _ = base64.RawURLEncoding.DecodeString(strings.TrimRight(string(message), "="))
	}
	if len(message) > b.method.most {
		return tooLarge(b.method.most)
	}
	b.json = strings.Contains(query.Get("encoding"), "json")
	return b.weigh(message, query.Get("compression") == "gzip")
}

// weigh takes the memory that a message needs once it is decoded.
func (b *weighedBody) weigh(message []byte, packed bool) error {
	size, elements, err := b.measure(message, packed)
	if err != nil {
		return err
	}
	if most := 2 * int(b.decoded.of.size); elements > most {
		return connect.NewError(connect.CodeResourceExhausted, fmt.Errorf(
			"the message has about %d nodes, edges and other elements, which is over the limit of %d; send fewer at once", elements/messageCost, most/messageCost))
	}
	b.decoded.release()
	if b.method.waits && size <= maxWaiting {
		return nil
	}
	if cost := size*byteCost + elements; cost > freeCost {
		return b.decoded.await(b.r.Context(), cost)
	}
	return nil
}

// measure returns the size of a message after decompression, and the cost of its elements.
func (b *weighedBody) measure(message []byte, packed bool) (size, elements int, err error) {
	if packed && len(message) > 0 {
		select {
		case b.method.lane.unpacking <- struct{}{}:
			defer func() { <-b.method.lane.unpacking }()
		case <-b.r.Context().Done():
			return 0, 0, toConnectError(b.r.Context().Err())
		}
		plain := messages.Get().(*bytes.Buffer)
		defer recycle(plain)
		z, err := gzip.NewReader(bytes.NewReader(message))
		if err == nil {
			_, err = plain.ReadFrom(io.LimitReader(z, int64(b.method.most)+1))
		}
		switch {
		case plain.Len() > b.method.most:
			return 0, 0, tooLarge(b.method.most)
		case err != nil:
			return 0, 0, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("the message is not valid gzip: %w", err))
		}
		message = plain.Bytes()
	}
	if b.json {
		return len(message), jsonElements(message), nil
	}
	return len(message), b.method.shape.elements(message, 0), nil
}

func tooLarge(most int) error {
	return connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("the message is larger than the limit of %d bytes; send less at once", most))
}

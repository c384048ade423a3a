package intake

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
	// A message of up to unreservedBytes is read without a reservation, and one that costs up to
	// unreservedCost is decoded without one. That is about what any call costs. Most calls need
	// no more, and so never wait for memory.
	unreservedBytes = 16 << 10
	unreservedCost  = 64 << 10

	// A client for whose message memory is reserved has baseSendTimeout to send it, and one more
	// second for each minBytesPerSecond. Otherwise a slow client could keep the memory for ever.
	baseSendTimeout   = 10 * time.Second
	minBytesPerSecond = 32 << 10

	// gRPC and Connect's streams put each message in an envelope, whose header is one byte of flags
	// and four bytes of length.
	envelopeHeaderBytes = 5
	flagCompressed      = 0x01

	// maxPooledBufferBytes keeps the buffers of the rare large messages out of bufferPool.
	maxPooledBufferBytes = 1 << 20
)

// limitedBody replaces the body of a request. It returns the same bytes, one message at a time.
// But it returns nothing of a message until the whole message has arrived, has been found within
// the limits, and has memory reserved for decoding it.
type limitedBody struct {
	handler *Handler
	limits  *methodLimits
	writer  http.ResponseWriter // may only be used through ifCallIsOpen
	request *http.Request

	isJSON       bool
	hasEnvelopes bool

	readingMemory reservation
	decodedMemory reservation

	// message is the part of the current message that Read has not returned yet. It is nil between messages.
	message *bytes.Buffer
	// err is what Read returns after message. It is io.EOF at the end of the body.
	err error

	// mu guards callEnded, because the goroutine that reads a stream may outlast its call.
	mu        sync.Mutex
	callEnded bool
}

var bufferPool = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// recycleBuffer returns a buffer to bufferPool, unless it is unusually large.
func recycleBuffer(buffer *bytes.Buffer) {
	if buffer.Cap() <= maxPooledBufferBytes {
		buffer.Reset()
		bufferPool.Put(buffer)
	}
}

func newLimitedBody(handler *Handler, limits *methodLimits, w http.ResponseWriter, r *http.Request) *limitedBody {
	contentType := strings.ToLower(r.Header.Get("Content-Type"))
	return &limitedBody{
		handler:       handler,
		limits:        limits,
		writer:        w,
		request:       r,
		isJSON:        strings.Contains(contentType, "json"),
		hasEnvelopes:  strings.Contains(contentType, "application/grpc") || strings.Contains(contentType, "application/connect+"),
		readingMemory: reservation{budget: limits.pool.reading},
		decodedMemory: reservation{budget: limits.pool.decoded},
	}
}

// Read implements io.Reader.
func (b *limitedBody) Read(p []byte) (int, error) {
	if b.message == nil && b.err == nil {
		b.loadNextMessage()
	}
	if b.message == nil {
		return 0, b.err
	}
	n, _ := b.message.Read(p) // it fails only if it is empty
	if b.message.Len() == 0 {
		recycleBuffer(b.message)
		b.message = nil
		b.readingMemory.release()
	}
	if n == 0 && b.message == nil {
		return 0, b.err
	}
	return n, nil
}

// Close implements io.Closer.
func (b *limitedBody) Close() error { return b.request.Body.Close() }

// endCall gives back the memory of a call whose handler has returned.
func (b *limitedBody) endCall() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.callEnded = true
	b.readingMemory.close()
	b.decodedMemory.close()
}

// ifCallIsOpen runs useWriter unless the call has ended. net/http forbids the use of a
// ResponseWriter after its handler has returned.
func (b *limitedBody) ifCallIsOpen(useWriter func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.callEnded {
		useWriter()
	}
}

// loadNextMessage sets b.message and b.err. If the message is refused, b.message is left empty,
// so that nothing of it is decoded.
func (b *limitedBody) loadNextMessage() {
	b.message = bufferPool.Get().(*bytes.Buffer)
	if b.hasEnvelopes {
		b.err = b.readEnvelope()
	} else {
		b.err = b.readWholeBody()
	}
	var refusal *connect.Error
	if errors.As(b.err, &refusal) {
		b.message.Reset()
		b.ifCallIsOpen(func() { b.handler.discardBody(b.writer, b.request) })
	}
}

// readWholeBody reads a body that is a single message. It returns io.EOF if it succeeds.
func (b *limitedBody) readWholeBody() error {
	maxBytes := b.limits.maxMessageBytes
	if b.request.ContentLength > int64(maxBytes) {
		return tooLargeError(maxBytes)
	}
	var err error
	if b.request.ContentLength >= 0 {
		err = b.readBytes(int(b.request.ContentLength), announcedSize)
	} else {
		err = b.readBodyOfUnknownSize()
	}
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		b.message.Reset()
		return err
	case b.message.Len() > maxBytes:
		return tooLargeError(maxBytes)
	}
	isGzipped := b.request.Header.Get("Content-Encoding") == "gzip"
	if err := b.reserveForDecoding(b.message.Bytes(), isGzipped); err != nil {
		return err
	}
	return io.EOF
}

// readBodyOfUnknownSize reads up to one byte more than the limit, which is enough to tell that a
// message is too large. It begins with the bytes that need no reservation, since most bodies end there.
func (b *limitedBody) readBodyOfUnknownSize() error {
	maxBytes := b.limits.maxMessageBytes
	err := b.readBytes(min(maxBytes+1, unreservedBytes), upperBound)
	if err != nil || b.message.Len() > maxBytes {
		return err
	}
	return b.readBytes(maxBytes+1-unreservedBytes, upperBound)
}

// readEnvelope reads the next message of a body that consists of envelopes.
func (b *limitedBody) readEnvelope() error {
	if b.limits.clientStreams {
		b.decodedMemory.release() // the handler is done with the previous message
	}
	if err := b.readBytes(envelopeHeaderBytes, announcedSize); err != nil {
		return err
	}
	flags := b.message.Bytes()[0]
	size := binary.BigEndian.Uint32(b.message.Bytes()[1:])
	switch {
	case flags&^flagCompressed != 0:
		return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("%#x are not valid message flags; check the content-type", flags))
	case int64(size) > int64(b.limits.maxMessageBytes):
		return tooLargeError(b.limits.maxMessageBytes)
	}
	if err := b.readBytes(int(size), announcedSize); err != nil {
		return err
	}
	isGzipped := flags == flagCompressed
	return b.reserveForDecoding(b.message.Bytes()[envelopeHeaderBytes:], isGzipped)
}

// sizeKind says what is known about the number of bytes that readBytes is asked for.
type sizeKind bool

const (
	announcedSize sizeKind = true  // that many bytes are expected, so the buffer can grow in one step
	upperBound    sizeKind = false // the body will probably end earlier
)

// readBytes appends n bytes of the body to b.message. It returns io.EOF if the body ends earlier.
func (b *limitedBody) readBytes(n int, kind sizeKind) error {
	needsReservation := n > unreservedBytes
	if needsReservation {
		if err := b.reserveForReading(n); err != nil {
			return b.handler.config.ToConnectError(err)
		}
	}
	hasDeadline := needsReservation || b.limits.isPublic
	if hasDeadline {
		b.setReadDeadline(time.Now().Add(sendTimeout(n)))
	}
	if kind == announcedSize {
		b.message.Grow(n + bytes.MinRead)
	}
	_, err := io.CopyN(b.message, b.request.Body, int64(n))
	if errors.Is(err, os.ErrDeadlineExceeded) && hasDeadline {
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("the request did not arrive within %v; send it again", sendTimeout(n)))
	}
	if hasDeadline {
		b.setReadDeadline(time.Time{})
	}
	return err
}

// reserveForReading reserves the memory for n bytes as they were sent. A request that waits
// unread holds up the others on its HTTP/2 connection, so most are refused at once if no memory
// is free. Only streams wait, because they may be hard to send again.
func (b *limitedBody) reserveForReading(n int) error {
	if b.limits.clientStreams {
		return b.readingMemory.reserve(b.request.Context(), n)
	}
	return b.readingMemory.tryReserve(n)
}

// sendTimeout returns how long a client may take to send that many bytes.
func sendTimeout(bytes int) time.Duration {
	return baseSendTimeout + time.Duration(bytes/minBytesPerSecond)*time.Second
}

// setReadDeadline ignores errors, because the server of a program that embeds the engine may not support deadlines.
func (b *limitedBody) setReadDeadline(at time.Time) {
	b.ifCallIsOpen(func() { _ = http.NewResponseController(b.writer).SetReadDeadline(at) })
}

// reserveForQuery checks the message of a GET request, which is in the URL, and reserves the memory to decode it.
func (b *limitedBody) reserveForQuery() error {
	query := b.request.URL.Query()
	message := []byte(query.Get("message"))
	if query.Get("base64") == "1" {
		// If the text is malformed, the part before the mistake is measured. Connect reports the mistake.
		message, _ = base64.RawURLEncoding.DecodeString(strings.TrimRight(string(message), "="))
	}
	if len(message) > b.limits.maxMessageBytes {
		return tooLargeError(b.limits.maxMessageBytes)
	}
	b.isJSON = strings.Contains(query.Get("encoding"), "json")
	isGzipped := query.Get("compression") == "gzip"
	return b.reserveForDecoding(message, isGzipped)
}

// reserveForDecoding reserves the memory that a message will need once it is decoded. It refuses
// a message whose elements alone would need more than twice the whole budget.
func (b *limitedBody) reserveForDecoding(message []byte, isGzipped bool) error {
	sizeBytes, elementCost, err := b.measure(message, isGzipped)
	if err != nil {
		return err
	}
	if maxCost := 2 * int(b.decodedMemory.budget.sizeBytes); elementCost > maxCost {
		return connect.NewError(connect.CodeResourceExhausted, fmt.Errorf(
			"the message has about %d nodes, edges and other elements, which is over the limit of %d; send fewer at once", elementCost/costPerMessage, maxCost/costPerMessage))
	}
	b.decodedMemory.release()
	if b.limits.waitsForEvents && sizeBytes <= MaxWaitingBytes {
		return nil // the call would keep its reservation for as long as it waits
	}
	cost := sizeBytes*costPerByte + elementCost
	if cost <= unreservedCost {
		return nil
	}
	if err := b.decodedMemory.reserve(b.request.Context(), cost); err != nil {
		return b.handler.config.ToConnectError(err)
	}
	return nil
}

// measure returns the size of a message after decompression, and the cost of its elements.
func (b *limitedBody) measure(message []byte, isGzipped bool) (sizeBytes, elementCost int, err error) {
	if isGzipped && len(message) > 0 {
		select {
		case b.limits.pool.gzipSemaphore <- struct{}{}:
			defer func() { <-b.limits.pool.gzipSemaphore }()
		case <-b.request.Context().Done():
			return 0, 0, b.handler.config.ToConnectError(b.request.Context().Err())
		}
		decompressed := bufferPool.Get().(*bytes.Buffer)
		defer recycleBuffer(decompressed)
		if err := gunzip(decompressed, message, b.limits.maxMessageBytes); err != nil {
			return 0, 0, err
		}
		message = decompressed.Bytes()
	}
	if b.isJSON {
		return len(message), jsonElementCost(message), nil
	}
	return len(message), b.limits.shape.elementCost(message, 0), nil
}

// gunzip decompresses a message into a buffer, and stops with an error once it is over maxBytes.
func gunzip(into *bytes.Buffer, compressed []byte, maxBytes int) error {
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	if err == nil {
		_, err = into.ReadFrom(io.LimitReader(reader, int64(maxBytes)+1))
	}
	switch {
	case into.Len() > maxBytes:
		return tooLargeError(maxBytes)
	case err != nil:
		return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("the message is not valid gzip: %w", err))
	}
	return nil
}

func tooLargeError(maxBytes int) error {
	return connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("the message is larger than the limit of %d bytes; split it into smaller requests", maxBytes))
}

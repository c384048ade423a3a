package forward

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"
)

// bufferBody reads the whole body of a request into memory. It reports false if the body is
// longer than maxBytes, or if reading fails. Either way, r.Body can be read from its start again.
//
// Forwarding a body while it is still arriving could hang a call for ever. A caller stops sending
// when it sees the headers of a refusal, but the proxy waits for the rest of the body before it
// ends that response.
func bufferBody(r *http.Request, maxBytes int) (body []byte, ok bool) {
	if r.Body == nil {
		return nil, true
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, int64(maxBytes)+1))
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), r.Body), r.Body}
	return body, err == nil && len(body) <= maxBytes
}

// trackedBody is the body of a forwarded request. It notes whether the transport has begun to send it.
type trackedBody struct {
	*bytes.Reader
	wasRead atomic.Bool
}

// Read implements io.Reader.
func (b *trackedBody) Read(p []byte) (int, error) {
	b.wasRead.Store(true)
	return b.Reader.Read(p)
}

// WriteTo implements io.WriterTo.
func (b *trackedBody) WriteTo(w io.Writer) (int64, error) {
	b.wasRead.Store(true)
	return b.Reader.WriteTo(w)
}

// Close implements io.Closer.
func (b *trackedBody) Close() error { return nil }

// gRPC and Connect's streams put each message in an envelope, whose header is one byte of flags
// and four bytes of length.
const envelopeHeaderBytes = 5

// Connect and gRPC-Web end a stream with an envelope that has one of these flags, and contains the status.
const (
	flagConnectEnd = 0x02
	flagGRPCWebEnd = 0x80
)

// endStreamIfLeaderIsLost wraps the body of a response that consists of envelopes. If the leader
// is lost in the middle, the stream then ends with the status "unavailable", in the caller's
// protocol. Other responses are simply cut off, which their callers notice.
func endStreamIfLeaderIsLost(res *http.Response) {
	contentType := res.Header.Get("Content-Type")
	body := &streamedResponse{ReadCloser: res.Body, response: res}
	switch {
	case strings.HasPrefix(contentType, "application/connect+"):
		body.makeErrorEnding = func() []byte { return envelope(flagConnectEnd, connectErrorJSON()) }
	case strings.HasPrefix(contentType, "application/grpc-web"):
		body.makeErrorEnding = func() []byte {
			return envelope(flagGRPCWebEnd, []byte("grpc-status: 14\r\ngrpc-message: "+errConnectionLost.Error()+"\r\n"))
		}
	case strings.HasPrefix(contentType, "application/grpc"):
		body.makeErrorEnding = func() []byte { // gRPC has the status in the trailers, and not in the body
			res.Trailer = http.Header{"Grpc-Status": {"14"}, "Grpc-Message": {errConnectionLost.Error()}}
			return nil
		}
	default:
		return
	}
	res.Body = body
}

// connectErrorJSON returns the message that ends a Connect stream with errConnectionLost.
func connectErrorJSON() []byte {
	var end struct {
		Error struct {
			Code    string `json:"code"`
			Message string `json:"message"`
		} `json:"error"`
	}
	end.Error.Code = connect.CodeUnavailable.String()
	end.Error.Message = errConnectionLost.Error()
	text, err := json.Marshal(end)
	if err != nil {
		return []byte("{}")
	}
	return text
}

// envelope returns a message with the header of an envelope before it.
func envelope(flags byte, message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(message))), message...)
}

// streamedResponse is the body of a response from the leader that consists of envelopes. If
// reading fails between two envelopes, it continues with an ending that reports the error. Inside
// an envelope it cannot, since the caller would take the ending for a part of the message.
type streamedResponse struct {
	io.ReadCloser
	response        *http.Response
	makeErrorEnding func() []byte

	partialHeader    []byte        // what has passed of the header of the next envelope
	messageBytesLeft uint32        // what has yet to pass of the current message
	errorEnding      *bytes.Reader // nil until reading has failed
}

// Read implements io.Reader.
func (s *streamedResponse) Read(p []byte) (int, error) {
	if s.errorEnding != nil {
		return s.errorEnding.Read(p)
	}
	n, err := s.ReadCloser.Read(p)
	s.trackEnvelopes(p[:n])
	isInsideEnvelope := len(s.partialHeader) > 0 || s.messageBytesLeft > 0
	if err == nil || errors.Is(err, io.EOF) || isInsideEnvelope {
		return n, err
	}
	if errors.Is(context.Cause(s.response.Request.Context()), context.Canceled) {
		return n, err // the caller has hung up
	}
	s.errorEnding = bytes.NewReader(s.makeErrorEnding())
	return n, nil
}

// trackEnvelopes advances partialHeader and messageBytesLeft over bytes that were just read.
func (s *streamedResponse) trackEnvelopes(p []byte) {
	for len(p) > 0 {
		if s.messageBytesLeft > 0 {
			n := min(uint64(s.messageBytesLeft), uint64(len(p)))
			s.messageBytesLeft -= uint32(n)
			p = p[n:]
			continue
		}
		n := min(envelopeHeaderBytes-len(s.partialHeader), len(p))
		s.partialHeader = append(s.partialHeader, p[:n]...)
		p = p[n:]
		if len(s.partialHeader) == envelopeHeaderBytes {
			s.messageBytesLeft = binary.BigEndian.Uint32(s.partialHeader[1:])
			s.partialHeader = s.partialHeader[:0]
		}
	}
}

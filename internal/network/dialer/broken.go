package dialer

import (
	"errors"
	"io"
	"net"
	"strings"
)

// IsBrokenConnection reports whether a connection, or one of its streams, has ended in the middle of a call.
// The errors of HTTP/2 can only be recognized by their text.
func IsBrokenConnection(err error) bool {
	var op net.Error
	if errors.As(err, &op) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}
	text := err.Error()
	return strings.Contains(text, "stream error: stream ID") || strings.Contains(text, "http2: client connection") ||
		strings.Contains(text, "http2: server sent GOAWAY")
}

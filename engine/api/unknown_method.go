package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// badCallHandler answers people whose call cannot reach a method, with what would: left
// to themselves, unknown paths and content types give answers without a word.
type badCallHandler struct {
	next        http.Handler
	isStreaming map[string]bool // by path: whether they stream
	errorWriter *connect.ErrorWriter
}

func newBadCallHandler(next http.Handler) *badCallHandler {
	h := &badCallHandler{next: next, isStreaming: make(map[string]bool), errorWriter: connect.NewErrorWriter()}
	eachMethod(func(path string, m protoreflect.MethodDescriptor) {
		h.isStreaming[path] = m.IsStreamingClient() || m.IsStreamingServer()
	})
	return h
}

// ServeHTTP implements http.Handler.
func (h *badCallHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	stream, known := h.isStreaming[r.URL.Path]
	switch {
	case known && r.Method == http.MethodPost:
		if want := suggestContentType(r.Header.Get("Content-Type"), stream); want != "" {
			h.writeJSONError(w, http.StatusUnsupportedMediaType, connect.CodeInvalidArgument,
				fmt.Sprintf("content-type: %q is not supported here; send %q", r.Header.Get("Content-Type"), want))
			return
		}
	case !known && strings.HasPrefix(r.URL.Path, "/heddle."):
		err := unknownMethodError(r.URL.Path)
		if h.errorWriter.IsSupported(r) {
			_ = h.errorWriter.Write(w, r, connect.NewError(connect.CodeUnimplemented, err)) // the caller has gone if this fails
			return
		}
		h.writeJSONError(w, http.StatusNotFound, connect.CodeUnimplemented, err.Error())
		return
	}
	h.next.ServeHTTP(w, r)
}

func unknownMethodError(path string) error {
	return fmt.Errorf("there is no method %s; the services are in proto/heddle/v1", path)
}

// suggestContentType is the content type that a call should have had, "" if its own will
// do. What a protocol's own clients send is left to the protocol.
func suggestContentType(contentType string, stream bool) string {
	kind, _, _ := strings.Cut(contentType, ";")
	kind = strings.ToLower(strings.TrimSpace(kind))
	switch {
	case strings.HasPrefix(kind, "application/grpc"), strings.HasPrefix(kind, "application/connect+"):
		return ""
	case stream:
		return "application/connect+json"
	case kind == "application/json", kind == "application/proto":
		return ""
	}
	return "application/json"
}

// writeJSONError answers in the form of Connect's errors.
func (h *badCallHandler) writeJSONError(w http.ResponseWriter, status int, code connect.Code, message string) {
	body, err := json.Marshal(map[string]string{"code": code.String(), "message": message})
	if err != nil {
		body = []byte(message)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // the caller has gone if this fails
}

package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// badCallHandler answers calls with an unknown method or the wrong content type, and says what to
// send instead. Without it, somebody who tries the API with curl would get only a status code.
type badCallHandler struct {
	next        http.Handler
	isStreaming map[string]bool // has an entry for the path of every method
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
	isStreaming, isMethod := h.isStreaming[r.URL.Path]
	switch {
	case isMethod && r.Method == http.MethodPost:
		if suggested := suggestContentType(r.Header.Get("Content-Type"), isStreaming); suggested != "" {
			h.writeJSONError(w, http.StatusUnsupportedMediaType, connect.CodeInvalidArgument,
				fmt.Sprintf("content-type: %q is not supported here; send %q", r.Header.Get("Content-Type"), suggested))
			return
		}
	case !isMethod && strings.HasPrefix(r.URL.Path, "/heddle."):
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
	return fmt.Errorf(errtext.UnknownMethod+" %s; the services are in proto/heddle/v1", path)
}

// suggestContentType returns the content type that a call should have had, or "" if its own is
// fine. It accepts all types of gRPC and of Connect's streams, and leaves their details to Connect.
func suggestContentType(contentType string, isStreaming bool) string {
	mediaType, _, _ := strings.Cut(contentType, ";")
	mediaType = strings.ToLower(strings.TrimSpace(mediaType))
	switch {
	case strings.HasPrefix(mediaType, "application/grpc"), strings.HasPrefix(mediaType, "application/connect+"):
		return ""
	case isStreaming:
		return "application/connect+json"
	case mediaType == "application/json", mediaType == "application/proto":
		return ""
	}
	return "application/json"
}

// writeJSONError writes an error in the JSON form of Connect's errors, but with any HTTP status.
func (h *badCallHandler) writeJSONError(w http.ResponseWriter, status int, code connect.Code, message string) {
	body, err := json.Marshal(map[string]string{"code": code.String(), "message": message})
	if err != nil {
		body = []byte(message)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // the caller has gone if this fails
}

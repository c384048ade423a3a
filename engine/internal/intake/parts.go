package intake

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// Parts stores the parts of requests that are too long for a proxy on their way. A load balancer
// may lead each part to another engine, so all engines must see the same parts. *store.Store
// implements it.
type Parts interface {
	// KeepPart stores a part of a request. Parts are numbered from 0, and one may arrive twice.
	KeepPart(ctx context.Context, request [16]byte, part int, body []byte) error
	// CountParts returns how many parts of a request are stored.
	CountParts(ctx context.Context, request [16]byte) (int, error)
	// Part returns a stored part, or nil if there is none with that number.
	Part(ctx context.Context, request [16]byte, part int) ([]byte, error)
	// DropParts removes all parts of a request.
	DropParts(ctx context.Context, request [16]byte) error
}

const (
	// maxParts is how many parts one request may have.
	maxParts = 100_000
	// dropPartsTimeout bounds how long the removal of a request's parts may take.
	dropPartsTimeout = 5 * time.Second
)

// errPartsMissing makes a client send the whole request again, under another id.
var errPartsMissing = errors.New("parts of this request are missing; send all of it again")

// Joiner makes whole requests of those that come in parts (see header.Part). It stores every part
// but the last. When the last one arrives, it passes on a single request with the whole body.
// All fields must be set.
type Joiner struct {
	// Next gets the whole requests. It must lead to Intake, which checks their size.
	Next http.Handler
	// Intake decides who may send parts, and provides the memory for them.
	Intake *Handler
	Parts  Parts
	// UnknownMethodError returns the error for a path that is not that of a method.
	UnknownMethodError func(path string) error
	Logger             *slog.Logger
}

// ServeHTTP implements http.Handler.
func (j *Joiner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	partHeader := r.Header.Get(header.Part)
	if partHeader == "" || r.Header.Get("Content-Type") != header.PartType {
		j.Next.ServeHTTP(w, r)
		return
	}
	isLast := r.Header.Get(header.PartLast) != ""
	restoreOriginalHeaders(r.Header)

	requestID, number, err := parsePartHeader(partHeader)
	if err != nil {
		j.Intake.refuse(w, r, err)
		return
	}
	if caller := access.From(r.Context()); caller.IsRestricted() {
		requestID = uuid.NewSHA1(requestID, []byte(caller.Name)) // so it cannot add to, use or drop the parts of another caller
	}
	limits, err := j.admit(r, requestID)
	if err != nil {
		j.Intake.refuse(w, r, err)
		return
	}
	memory := &reservation{budget: limits.pool.reading}
	defer memory.close()

	if !isLast {
		if err := j.storePart(w, r, requestID, number, memory); err != nil {
			j.Intake.refuse(w, r, err)
			return
		}
		w.Header().Set(header.Part, partHeader)
		w.WriteHeader(http.StatusNoContent)
		return
	}
	if err := j.prependStoredParts(r, requestID, number, memory); err != nil {
		j.Intake.refuse(w, r, err)
		return
	}
	defer j.dropParts(r.Context(), requestID)
	j.Next.ServeHTTP(w, r)
}

// restoreOriginalHeaders turns the headers of a part into those of the request that it belongs to.
func restoreOriginalHeaders(h http.Header) {
	h.Set("Content-Type", h.Get(header.PartOf))
	h.Del(header.Part)
	h.Del(header.PartOf)
	h.Del(header.PartLast)
}

// parsePartHeader parses the value of header.Part, which is "<UUID of the request>/<number of the part>".
func parsePartHeader(value string) (requestID uuid.UUID, number int, err error) {
	idText, numberText, _ := strings.Cut(value, "/")
	requestID, err = uuid.Parse(idText)
	if err == nil {
		number, err = strconv.Atoi(numberText)
	}
	if err != nil || number < 0 || number >= maxParts {
		return requestID, 0, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("%s: %q is not a UUID, a slash and a number below %d", header.Part, value, maxParts))
	}
	return requestID, number, nil
}

// admit returns the limits of the part's method, or an error if the path and the headers are
// enough to refuse the part.
func (j *Joiner) admit(r *http.Request, requestID uuid.UUID) (*methodLimits, error) {
	limits := j.Intake.limitsFor(r.URL.Path)
	if limits == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, j.UnknownMethodError(r.URL.Path))
	}
	if !limits.acceptsParts {
		return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("%s does not accept a request in parts; send a smaller request in one piece", r.URL.Path))
	}
	err := j.Intake.config.Admit(r)
	if errors.Is(err, model.ErrInvalid) {
		// The caller has the right to call, but announces too many nodes. The request can never
		// succeed, so its earlier parts are of no use.
		j.dropParts(r.Context(), requestID)
	}
	return limits, err
}

// storePart reads a part that is not the last one, and stores it.
func (j *Joiner) storePart(w http.ResponseWriter, r *http.Request, requestID uuid.UUID, number int, memory *reservation) error {
	maxBytes := j.Intake.config.MaxRequestBytes
	errTooLarge := connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("the part is over the limit of %d bytes", maxBytes))
	if r.ContentLength > int64(maxBytes) {
		return errTooLarge
	}
	expectedBytes := int(r.ContentLength)
	if expectedBytes < 0 {
		expectedBytes = maxBytes
	}
	if err := memory.tryReserve(expectedBytes); err != nil {
		return err
	}
	// The server of a program that embeds the engine may not support deadlines, so their errors are ignored.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(sendTimeout(expectedBytes)))
	body, err := io.ReadAll(io.LimitReader(r.Body, int64(maxBytes)+1))
	switch {
	case err != nil:
		return connect.NewError(connect.CodeUnavailable, errors.New("the part was cut off; send it again"))
	case len(body) > maxBytes:
		return errTooLarge
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	return j.Parts.KeepPart(r.Context(), requestID, number, body)
}

// prependStoredParts changes r, the last part of a request, so that its body begins with the earlier parts.
func (j *Joiner) prependStoredParts(r *http.Request, requestID uuid.UUID, earlierParts int, memory *reservation) error {
	storedParts, err := j.Parts.CountParts(r.Context(), requestID)
	if err != nil {
		return err
	}
	if storedParts != earlierParts {
		return connect.NewError(connect.CodeUnavailable, errPartsMissing)
	}
	stored := &storedPartsReader{ctx: r.Context(), joiner: j, requestID: requestID, partCount: earlierParts, memory: memory}
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(stored, r.Body), r.Body}
	r.ContentLength = -1
	r.Header.Del("Content-Length")
	return nil
}

// dropParts removes the parts of a request, whether the call has succeeded or not. A client that
// repeats a call sends all parts again.
func (j *Joiner) dropParts(ctx context.Context, requestID uuid.UUID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropPartsTimeout)
	defer cancel()
	if err := j.Parts.DropParts(ctx, requestID); err != nil {
		j.Logger.DebugContext(ctx, "cannot delete the stored parts of a multipart request; they expire after an hour", "error", err)
	}
}

// storedPartsReader reads the stored parts of a request in order. It has one part in memory at a time.
type storedPartsReader struct {
	ctx       context.Context
	joiner    *Joiner
	requestID uuid.UUID
	partCount int

	nextPart int
	unread   []byte       // the rest of the current part
	memory   *reservation // for the current part
	err      error        // what Read returns after unread
}

// Read implements io.Reader.
func (s *storedPartsReader) Read(p []byte) (int, error) {
	for len(s.unread) == 0 && s.err == nil {
		s.memory.release()
		s.unread, s.err = s.loadNextPart()
	}
	if len(s.unread) == 0 {
		return 0, s.err
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// loadNextPart returns io.EOF after the last stored part.
func (s *storedPartsReader) loadNextPart() ([]byte, error) {
	if s.nextPart == s.partCount {
		return nil, io.EOF
	}
	toConnectError := s.joiner.Intake.config.ToConnectError
	body, err := s.joiner.Parts.Part(s.ctx, s.requestID, s.nextPart)
	if err != nil {
		return nil, toConnectError(err)
	}
	if body == nil {
		return nil, connect.NewError(connect.CodeUnavailable, errPartsMissing)
	}
	if err := s.memory.reserve(s.ctx, len(body)); err != nil {
		return nil, toConnectError(err)
	}
	s.nextPart++
	return body, nil
}

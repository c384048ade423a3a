package api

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

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/header"
)

// Parts keeps the parts of requests that are too long for a proxy on their way,
// where every node finds them. *store.Store is one.
type Parts interface {
	// KeepPart keeps a part, numbered from 0. It may come twice.
	KeepPart(ctx context.Context, request [16]byte, part int, body []byte) error
	CountParts(ctx context.Context, request [16]byte) (int, error)
	// Part gives nil for a part that is gone.
	Part(ctx context.Context, request [16]byte, part int) ([]byte, error)
	DropParts(ctx context.Context, request [16]byte) error
}

// maxParts is the most parts of one request.
const maxParts = 100_000

// errPartsGone: the caller has to begin anew, and clients do.
var errPartsGone = errors.New("parts of this request are missing; send all of it again")

// joiner makes whole requests of those that come in parts (see header.Part). What
// is behind it sees one request, when its last part is there.
type joiner struct {
	next   http.Handler
	parts  Parts
	intake *intake
	log    *slog.Logger
}

// ServeHTTP implements http.Handler.
func (j *joiner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	place := r.Header.Get(header.Part)
	if place == "" || r.Header.Get("Content-Type") != header.PartType {
		j.next.ServeHTTP(w, r)
		return
	}
	r.Header.Set("Content-Type", r.Header.Get(header.PartOf))
	last := r.Header.Get(header.PartLast) != ""
	for _, name := range []string{header.Part, header.PartOf, header.PartLast} {
		r.Header.Del(name)
	}
	id, number, err := parsePart(place)
	var m *method
	if err == nil {
		m, err = j.admit(r, id)
	}
	if err != nil {
		j.intake.refuse(w, r, err)
		return
	}
	memory := &share{of: m.lane.reading}
	defer memory.end()
	if last {
		err = j.join(r, id, number, memory)
	} else {
		err = j.keep(w, r, id, number, memory)
	}
	switch {
	case err != nil:
		j.intake.refuse(w, r, err)
	case last:
		defer j.drop(r.Context(), id)
		j.next.ServeHTTP(w, r)
	default:
		w.Header().Set(header.Part, place)
		w.WriteHeader(http.StatusNoContent)
	}
}

// admit says why a part is refused by its head alone.
func (j *joiner) admit(r *http.Request, id uuid.UUID) (*method, error) {
	m := j.intake.method(r.URL.Path)
	if m == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, unknownMethodError(r.URL.Path))
	}
	if !m.parts {
		return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("%s takes no request in parts; send a smaller one as a whole", r.URL.Path))
	}
	err := j.intake.admit(r)
	if errors.Is(err, model.ErrInvalid) { // the caller may call, and has sent too many nodes
		j.drop(r.Context(), id)
	}
	return m, err
}

// parsePart reads "<UUID>/<number>".
func parsePart(text string) (id uuid.UUID, number int, err error) {
	name, place, _ := strings.Cut(text, "/")
	id, err = uuid.Parse(name)
	if err == nil {
		number, err = strconv.Atoi(place)
	}
	if err != nil || number < 0 || number >= maxParts {
		return id, 0, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("%s: %q is not a UUID, a slash and a number below %d", header.Part, text, maxParts))
	}
	return id, number, nil
}

func (j *joiner) keep(w http.ResponseWriter, r *http.Request, id uuid.UUID, number int, memory *share) error {
	size, most := int(r.ContentLength), j.intake.most
	tooLarge := connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("the part is over the limit of %d bytes", most))
	if r.ContentLength > int64(most) {
		return tooLarge
	}
	if size < 0 {
		size = most
	}
	if err := memory.try(size); err != nil {
		return err
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(timeToSend(size))) // a program's own server may have none
	body, err := io.ReadAll(io.LimitReader(r.Body, int64(most)+1))
	switch {
	case err != nil:
		return connect.NewError(connect.CodeUnavailable, errors.New("the part was cut off; send it again"))
	case len(body) > most:
		return tooLarge
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // the same
	return j.parts.KeepPart(r.Context(), id, number, body)
}

// join puts the parts that came before in front of the body of the last one.
func (j *joiner) join(r *http.Request, id uuid.UUID, before int, memory *share) error {
	switch kept, err := j.parts.CountParts(r.Context(), id); {
	case err != nil:
		return err
	case kept != before:
		return connect.NewError(connect.CodeUnavailable, errPartsGone)
	}
	kept := &keptParts{ctx: r.Context(), parts: j.parts, id: id, left: before, memory: memory}
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(kept, r.Body), r.Body}
	r.ContentLength = -1
	r.Header.Del("Content-Length")
	return nil
}

// dropTime bounds how long it may take to forget a request.
const dropTime = 5 * time.Second

// drop forgets a request, whatever came of it: who repeats it sends all of it.
func (j *joiner) drop(ctx context.Context, id uuid.UUID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropTime)
	defer cancel()
	if err := j.parts.DropParts(ctx, id); err != nil {
		j.log.DebugContext(ctx, "parts of a request stay for an hour", "error", err)
	}
}

// keptParts reads the parts of a request one after the other.
type keptParts struct {
	ctx        context.Context
	parts      Parts
	id         uuid.UUID
	next, left int
	body       []byte
	memory     *share // of body
	err        error
}

// Read implements io.Reader.
func (k *keptParts) Read(p []byte) (int, error) {
	for len(k.body) == 0 && k.err == nil {
		k.memory.release()
		if k.left == 0 {
			k.err = io.EOF
			break
		}
		body, err := k.parts.Part(k.ctx, k.id, k.next)
		switch {
		case err != nil:
			k.err = toConnectError(err)
		case body == nil:
			k.err = connect.NewError(connect.CodeUnavailable, errPartsGone)
		default:
			k.err = k.memory.await(k.ctx, len(body))
			if k.err != nil {
				body = nil
			}
		}
		k.body, k.next, k.left = body, k.next+1, k.left-1
	}
	if len(k.body) == 0 {
		return 0, k.err
	}
	n := copy(p, k.body)
	k.body = k.body[n:]
	return n, nil
}

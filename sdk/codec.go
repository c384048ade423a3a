package heddle

import (
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Codec changes payloads on their way to the engine, and changes them back: arguments, results, the results of steps,
// the values of signals and messages, replies and published state. Package sdkcodec has one that encrypts, and one that
// keeps large values in a store of yours. docs/codecs.md says what stays in clear.
//
// A codec must be safe for concurrent use. Its methods must not change their argument, and must return when their context
// ends. Their errors are stored and logged in clear.
type Codec interface {
	// Name is stored with each payload that the codec has changed, and selects it for decoding. It has 1 to 64 letters,
	// digits or characters of "._/-", and must never change.
	Name() string
	// Encode returns the encoded value, which may be any bytes, or nil to leave this value as it is. It should return the same bytes for
	// the same value, because engines recognize repeats by them. After an error, a worker calls it again until it succeeds.
	Encode(ctx context.Context, value []byte) ([]byte, error)
	// Decode returns the value for bytes that Encode has returned.
	Decode(ctx context.Context, encoded []byte) ([]byte, error)
}

// UniqueKeyHasher is a [Codec] that also protects the keys of JobOptions.UniqueByArgs. Their usual hash
// lets anybody check a guess of the arguments.
type UniqueKeyHasher interface {
	Codec
	// HashUniqueKey returns a keyed hash of [Job.UniqueKey], which is stored in place of the usual hash. It must be the same in all
	// programs, also after a rotation of keys. If ok is false, the next codec is asked.
	HashUniqueKey(key string) (hash [16]byte, ok bool)
}

// ErrCodec means that a payload cannot be encoded or decoded: a codec or a key is missing, or a codec has failed.
// The error has the text of the codec's own error, but does not wrap it. A handler or a step that returns it is
// snoozed, and keeps its attempts, unless it wraps the error in [NoRetry] or [RetryAfter].
var ErrCodec = payload.ErrCodec

// codecInterceptor passes the payloads of a client's calls through its codecs.
func codecInterceptor(codecs payload.Chain) connect.Interceptor {
	return &payload.Interceptor{Encode: codecs.Encode, Decode: codecs.DecodeOrStandIn, Skips: isSharedByCallers}
}

// isSharedByCallers reports whether one request of a method carries the payloads of many callers or jobs. Each of them
// applies the codecs itself, so that a slow store or a missing key holds up no other: see Client.prepare, and internal/worker/codec.go.
func isSharedByCallers(procedure string) bool {
	return procedure == heddlev1connect.WorkflowServiceSubmitProcedure || strings.HasPrefix(procedure, "/"+heddlev1connect.WorkerServiceName+"/")
}

// codecsFor returns the codecs of a client. If c is nil and ctx is that of a handler, it returns those of the worker.
func codecsFor(ctx context.Context, c *Client) payload.Chain {
	if c != nil {
		return c.codecs
	}
	if ctx == nil {
		return nil
	}
	if a := attempt.From(ctx); a != nil {
		return a.Codecs
	}
	return nil
}

// tryUniqueKey calls use with the stored form of a unique key. A key of the user's own may look like one of
// UniqueByArgs, and a run may be older than the codec. So if no run has the hashed key, it tries the key as it is.
func (c *Client) tryUniqueKey(key string, use func(stored string) error) error {
	if hashed := c.codecs.UniqueKey(key); hashed != key {
		if err := use(hashed); !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	return use(key)
}

// resolveUniqueKey replaces the unique key of a filter by its stored form, as tryUniqueKey finds it. key may be nil.
func (c *Client) resolveUniqueKey(ctx context.Context, key *string) error {
	if key == nil {
		return nil
	}
	hashed := c.codecs.UniqueKey(*key)
	if hashed == *key {
		return nil
	}
	_, err := c.findStored(ctx, hashed)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	*key = hashed
	return err
}

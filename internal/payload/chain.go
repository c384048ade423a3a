// Package payload passes the payloads of users through their codecs. It owns the stored form, which docs/codecs.md
// describes, and the list of the API's fields that hold payloads. The SDK and the command line call it. Engines never do.
// It starts no goroutine.
package payload

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/heddle-io/heddle/internal/payload/storedform"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

// Codec is heddle.Codec, which documents the methods.
type Codec interface {
	Name() string
	Encode(ctx context.Context, value []byte) ([]byte, error)
	Decode(ctx context.Context, encoded []byte) ([]byte, error)
}

// These are the names of the codecs that come with Heddle.
const (
	EncryptionName  = "aes-gcm"
	LargeValuesName = "large-value"
)

// ErrCodec is wrapped by every error of encoding and decoding.
var ErrCodec = errcode.Attach(errcode.Codec, errors.New("codec"))

// codecError returns an ErrCodec. It keeps only the text of the errors among args. Otherwise a broken
// connection to the user's store would look like one to the engine, and a NoRetry could end a job.
func codecError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCodec, fmt.Sprintf(format, args...))
}

const (
	version1Prefix = storedform.Prefix + "1,"
	// standInPrefix begins the stand-ins of DecodeOrStandIn, which are never stored. No stored form has the version 0.
	standInPrefix = storedform.Prefix + "0,"
)

var validName = regexp.MustCompile(`^[A-Za-z0-9._/-]{1,64}$`)

// Chain is the codecs of a client, in the order in which they encode. An empty chain leaves plain payloads
// as they are, and fails to decode others.
type Chain []Codec

// NewChain checks a list of codecs. It returns nil for an empty one.
func NewChain[C Codec](codecs []C) (Chain, error) {
	var chain Chain
	for i, codec := range codecs {
		if any(codec) == nil {
			return nil, fmt.Errorf("codecs[%d]: nil", i)
		}
		switch name := codec.Name(); {
		case !validName.MatchString(name):
			return nil, fmt.Errorf("codecs[%d]: name %q: must be 1 to 64 letters, digits or characters of ._/-", i, name)
		case chain.byName(name) != nil:
			return nil, fmt.Errorf("codecs[%d]: another codec is named %q too; list each codec once", i, name)
		case name == EncryptionName && chain.byName(LargeValuesName) != nil:
			return nil, fmt.Errorf("codecs[%d]: the external store would receive large values unencrypted; list the encryption codec before the store", i)
		}
		chain = append(chain, codec)
	}
	return chain, nil
}

func (c Chain) byName(name string) Codec {
	for _, codec := range c {
		if codec.Name() == name {
			return codec
		}
	}
	return nil
}

// IsEncoded reports whether a payload, or the beginning of one, is in the stored form of codecs.
func IsEncoded(value []byte) bool { return storedform.IsEncoded(value) }

// Encode returns the stored form of a value. A value that only looks encoded is wrapped too, so that nobody
// can have a stolen payload decrypted by passing it in as data.
func (c Chain) Encode(ctx context.Context, value []byte) ([]byte, error) {
	if len(c) == 0 || len(value) == 0 {
		return value, nil
	}
	var quotedNames []byte
	for _, codec := range c {
		encoded, err := callGuarded(ctx, codec.Encode, value)
		if err != nil {
			return nil, codecError("%s cannot encode a payload: %v", codec.Name(), err)
		}
		if encoded != nil {
			value = encoded
			quotedNames = fmt.Appendf(quotedNames, "%q,", codec.Name())
		}
	}
	if quotedNames == nil && !IsEncoded(value) {
		return value, nil
	}
	stored := fmt.Appendf(nil, `%s[%s],"`, version1Prefix, bytes.TrimSuffix(quotedNames, []byte(",")))
	stored = base64.StdEncoding.AppendEncode(stored, value)
	return append(stored, `"]`...), nil
}

// Decode returns the value of a stored payload, which may be plain.
func (c Chain) Decode(ctx context.Context, stored []byte) ([]byte, error) {
	if !IsEncoded(stored) {
		return stored, nil
	}
	var (
		version int
		names   []string
		value   []byte
	)
	err := json.Unmarshal(stored, &[]any{new(string), &version, &names, &value})
	if err != nil || version != 1 || value == nil {
		return nil, codecError("a payload is damaged, or was encoded by a later release")
	}
	for _, name := range slices.Backward(names) {
		codec := c.byName(name)
		if codec == nil {
			return nil, missingCodecError(name)
		}
		value, err = callGuarded(ctx, codec.Decode, value)
		if err != nil {
			return nil, codecError("%s cannot decode a payload: %v", name, err)
		}
	}
	if len(value) == 0 { // empty values are never encoded, and a handler would take this one for zero
		return nil, codecError("the codecs %q decoded a payload to an empty value", names)
	}
	return value, nil
}

func missingCodecError(name string) error {
	if name == EncryptionName {
		return codecError("a payload is encrypted, and this program has no keys; set --codec-keys or, in Go, ClientConfig.Codecs")
	}
	return codecError("a payload needs the codec %.64q, which this program lacks; in Go, add it to ClientConfig.Codecs", name)
}

// callGuarded calls a method of a codec, and turns a panic into an error. Workers call codecs outside their handlers too.
func callGuarded(ctx context.Context, method Transform, value []byte) (result []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return method(ctx, value)
}

// DecodeOrStandIn is Decode, but puts an error into a stand-in for the value, where CheckDecoded finds it.
// So a call fails only if its caller uses the payload: a list or a wait needs no key.
func (c Chain) DecodeOrStandIn(ctx context.Context, stored []byte) ([]byte, error) {
	value, err := c.Decode(ctx, stored)
	if err == nil {
		return value, nil
	}
	reason, err := json.Marshal(err.Error()[len(ErrCodec.Error()+": "):])
	return fmt.Appendf(nil, "%s%s]", standInPrefix, reason), err
}

// CheckDecoded returns an ErrCodec if a value is a stand-in, or is still encoded because its client has no codecs.
func CheckDecoded(value []byte) error {
	if !IsEncoded(value) {
		return nil
	}
	var reason string
	if bytes.HasPrefix(value, []byte(standInPrefix)) && json.Unmarshal(value, &[]any{new(string), new(int), &reason}) == nil {
		return codecError("%s", reason)
	}
	_, err := Chain(nil).Decode(context.Background(), value)
	return err
}

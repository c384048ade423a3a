// Package argskey makes unique keys from the kind, tenant and arguments of a job, for the engine and the SDK. It is pure.
// The keys are stored, and other SDKs make them too, so they must never change. docs/kinds.md has the rules.
package argskey

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// AsWritten returns the key of Go's UniqueByArgs, in which empty fields and the spelling of numbers and times count.
func AsWritten(kind, tenant string, args []byte) string {
	value, ok := parse(args)
	if !ok { // there are no arguments, or they are nested too deeply to be read
		return keyOf(kind, tenant, args)
	}
	return keyOf(kind, tenant, appendCanonical(nil, value))
}

// OfValues returns the key of Submission.unique_by_args, which is the same from any language.
func OfValues(kind, tenant string, args []byte) string {
	value, ok := parse(args)
	if !ok {
		return keyOf(kind, tenant, args)
	}
	value = normalize(value)
	if isEmpty(value) {
		return keyOf(kind, tenant, nil)
	}
	return keyOf(kind, tenant, appendCanonical(nil, value))
}

func keyOf(kind, tenant string, canonical []byte) string {
	hashed := append([]byte(kind+"\x00"), canonical...)
	if tenant != "" {
		hashed = append(hashed, "\x00"+tenant...)
	}
	sum := sha256.Sum256(hashed)
	hash := ":" + hex.EncodeToString(sum[:16])
	return textcut.Prefix(kind, bounds.Text-len(hash)) + hash
}

func parse(args []byte) (value any, ok bool) {
	d := json.NewDecoder(bytes.NewReader(args))
	d.UseNumber() // a float64 would make large ids equal
	err := d.Decode(&value)
	return value, err == nil
}

// appendCanonical appends JSON without white space, with sorted keys, and with one spelling for each text. It does not
// leave the writing to encoding/json, whose escapes have changed between releases of Go.
func appendCanonical(b []byte, v any) []byte {
	switch v := v.(type) {
	case map[string]any:
		b = append(b, '{')
		for i, key := range slices.Sorted(maps.Keys(v)) {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendCanonical(append(appendCanonical(b, key), ':'), v[key])
		}
		return append(b, '}')
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendCanonical(b, item)
		}
		return append(b, ']')
	case string:
		b = append(b, '"')
		for _, c := range []byte(v) {
			if c == '"' || c == '\\' || c < ' ' {
				b = fmt.Appendf(b, `\u%04x`, c)
			} else {
				b = append(b, c)
			}
		}
		return append(b, '"')
	case nil:
		return append(b, "null"...)
	}
	return fmt.Append(b, v) // a bool or a json.Number
}

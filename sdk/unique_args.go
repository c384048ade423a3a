package heddle

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/textcut"
)

// UniqueKey returns the unique key of the job, for [Client.Find], [Signal.PostTo] and [JobFilter]: the one
// that UniqueByArgs makes, or else JobOptions.Unique, which may be empty.
//
// UniqueByArgs makes it of the kind, ":" and 32 hexadecimal digits, which are a hash of the kind and the JSON of the arguments.
// The order of the keys of an object does not count, nor does white space. Numbers count as they are
// written. Later releases make the same key. A client with a [UniqueKeyHasher] stores other digits, but finds the run by this key too.
func (j Job) UniqueKey() string {
	if j.opts == nil {
		return ""
	}
	if !j.opts.UniqueByArgs {
		return j.opts.Unique
	}
	kind := j.Kind()
	sum := sha256.Sum256(append([]byte(kind+"\x00"), canonical(j.args)...))
	hash := ":" + hex.EncodeToString(sum[:16])
	return textcut.Prefix(kind, bounds.Text-len(hash)) + hash
}

// canonical returns JSON without white space, with sorted keys, and with one spelling for each text. It does not
// leave the writing to encoding/json, whose escapes have changed between releases of Go.
func canonical(raw []byte) []byte {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber() // a float64 would make large ids equal
	var v any
	if d.Decode(&v) != nil { // there are no arguments, or they are nested too deeply to be read
		return raw
	}
	return appendCanonical(make([]byte, 0, len(raw)), v)
}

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

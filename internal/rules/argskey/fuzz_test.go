package argskey

import (
	"bytes"
	"encoding/json"
	"testing"
)

func FuzzKeyIgnoresWhitespace(f *testing.F) {
	f.Add([]byte(`{"b": [1.0, -0, 1e400, null], "a": {"at": "2026-12-18T14:00:00+01:00", "": "\u00e9"}}`))
	f.Fuzz(func(t *testing.T, args []byte) {
		written, values := AsWritten("kind", "", args), OfValues("kind", "", args)
		var compact bytes.Buffer
		if json.Compact(&compact, args) == nil && (AsWritten("kind", "", compact.Bytes()) != written || OfValues("kind", "", compact.Bytes()) != values) {
			t.Errorf("%s has another key without its whitespace", args)
		}
	})
}

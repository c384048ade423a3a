package argskey

import (
	"encoding/json"
	"os"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

// Other SDKs can test themselves against the same file.
func TestFixedKeys(t *testing.T) {
	text, err := os.ReadFile("testdata/keys.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Kind, Tenant, Canonical, Key string
		Args                         []string
	}
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		for _, args := range c.Args {
			if got := OfValues(c.Kind, c.Tenant, []byte(args)); got != c.Key {
				t.Errorf("%s has the key %s, want %s, that of %s", args, got, c.Key, c.Canonical)
			}
		}
		if got := AsWritten(c.Kind, c.Tenant, []byte(c.Canonical)); got != c.Key {
			t.Errorf("UniqueByArgs gives %s the key %s, want %s", c.Canonical, got, c.Key)
		}
	}
}

func TestNumbersAreSpelledAsGoWritesThem(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.Float64().Filter(func(f float64) bool { return f != 0 }).Draw(t, "number")
		want, _ := json.Marshal(number)
		for _, format := range []byte("eEfg") {
			text := strconv.FormatFloat(number, format, -1, 64)
			if got := normalizeNumber(text); got != string(want) {
				t.Fatalf("%s became %s, want %s", text, got, want)
			}
		}
	})
}

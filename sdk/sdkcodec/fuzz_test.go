package sdkcodec

import (
	"bytes"
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/payload/keyfile"
)

const fuzzedSecret = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="

// spliced returns a copy of a text in which some bytes from an offset on are replaced by others.
func spliced(text []byte, offset, removed uint16, inserted []byte) []byte {
	start := int(offset) % (len(text) + 1)
	return slices.Concat(text[:start], inserted, text[min(start+int(removed), len(text)):])
}

// A payload that somebody has changed never opens to another value.
func FuzzChangedPayload(f *testing.F) {
	value := []byte(`{"to":"ada"}`)
	f.Add(value, uint16(0), uint16(0), []byte{})
	f.Add(value, uint16(0), uint16(1), []byte("b")) // the other key has the same secret
	f.Add(value, uint16(5), uint16(1000), []byte{})
	f.Add(value, uint16(18), uint16(0), []byte(" "))
	f.Add(value, uint16(19), uint16(0), []byte(`"aes-gcm",`))
	f.Add(value, uint16(19), uint16(9), []byte{})
	f.Add(value, uint16(40), uint16(1), []byte("A"))
	f.Add([]byte(`["heddle_codec",1,["aes-gcm"],"YTo="]`), uint16(2), uint16(1), []byte{0})
	encryption := must(NewEncryption([]byte("use a\nkey a " + fuzzedSecret + "\nkey b " + fuzzedSecret)))
	chain := payload.Chain{encryption}
	f.Fuzz(func(t *testing.T, value []byte, offset, removed uint16, inserted []byte) {
		encrypted := must(encryption.Encode(t.Context(), value))
		changed := spliced(encrypted, offset, removed, inserted)
		got, err := encryption.Decode(t.Context(), changed)
		if bytes.Equal(changed, encrypted) != (err == nil) || err == nil && !bytes.Equal(got, value) {
			t.Fatalf("%x was changed to %x, and is read as %q: %v", encrypted, changed, got, err)
		}

		// Programs also read plain payloads, so the stored form is only protected while it names the encryption.
		stored := must(chain.Encode(t.Context(), value))
		changed = spliced(stored, offset, removed, inserted)
		got, err = chain.Decode(t.Context(), changed)
		_, errWithoutKeys := payload.Chain{}.Decode(t.Context(), changed)
		if err != nil && bytes.Equal(changed, stored) || err == nil && errWithoutKeys != nil && !bytes.Equal(got, value) {
			t.Fatalf("%s was changed to %q, and is read as %q: %v", stored, changed, got, err)
		}
	})
}

// A large value that has changed in its store is refused, and the store is only asked for hashes.
func FuzzChangedLargeValue(f *testing.F) {
	f.Add([]byte("large"), []byte("large"), "../other")
	f.Add([]byte("large"), []byte("larg"), nameOf([]byte("large"))+"\n")
	f.Add([]byte("large"), []byte("other"), strings.ToUpper(nameOf([]byte("large"))))
	f.Fuzz(func(t *testing.T, value, inStore []byte, otherName string) {
		if len(value) < 2 || len(inStore) == 0 {
			return
		}
		store := &countingStore{values: map[string][]byte{}}
		large := must(NewLargeValues(LargeValuesConfig{Store: store, ThresholdBytes: 1, CacheBytes: -1}))
		name := must(large.Encode(t.Context(), value))
		store.values[string(name)] = inStore
		got, err := large.Decode(t.Context(), name)
		if bytes.Equal(inStore, value) != (err == nil) || err == nil && !bytes.Equal(got, value) {
			t.Fatalf("it is read as %q: %v", got, err)
		}

		store.values[otherName] = inStore
		store.gets = 0
		_, err = large.Decode(t.Context(), []byte(otherName))
		isHash := len(otherName) == 64 && strings.Trim(otherName, "0123456789abcdef") == ""
		if !isHash && (err == nil || store.gets > 0) {
			t.Fatalf("the store was asked %d times for that name: %v", store.gets, err)
		}
	})
}

// The error of a key file names the line, and quotes no secret. A good file keeps its keys when it is written again.
func FuzzKeyFile(f *testing.F) {
	for _, text := range []string{
		"", "$", "key a $", "key a $\nuse $", "key $ a", "key a $\nkey a $", "use a\nkey a $=", "\xff\xfe#\x00",
		"\ufeff# Keys\r\nuse b # the newer one\r\nhash $\r\nkey a $\r\nkey b $\r\n", "use none\rkey a $",
	} {
		f.Add([]byte(strings.ReplaceAll(text, "$", fuzzedSecret)))
	}
	namesPlace := regexp.MustCompile(`^key file: (line [1-9]\d*: |there is no key;|no line selects)`)
	f.Fuzz(func(t *testing.T, text []byte) {
		encryption, err := NewEncryption(text)
		if err != nil {
			if !namesPlace.MatchString(err.Error()) || strings.Contains(err.Error(), fuzzedSecret[:len(fuzzedSecret)-1]) {
				t.Fatal(err)
			}
			return
		}
		file := must(keyfile.Parse(text))
		again, err := keyfile.Parse(file.Text())
		if err != nil || again.InUse != file.InUse || !maps.EqualFunc(again.Secrets, file.Secrets, bytes.Equal) || !bytes.Equal(again.HashSecret, file.HashSecret) {
			t.Fatalf("it is written as %q, which is read as %+v: %v", file.Text(), again, err)
		}
		if file.InUse == keyfile.None {
			return
		}
		// A program that has only the key in use can read what this one writes.
		onlyKey := "use none\nkey " + file.InUse + " " + base64.StdEncoding.EncodeToString(file.Secrets[file.InUse])
		got, err := must(NewEncryption([]byte(onlyKey))).Decode(t.Context(), must(encryption.Encode(t.Context(), []byte("ada"))))
		if err != nil || string(got) != "ada" {
			t.Fatalf("the value is read as %q: %v", got, err)
		}
	})
}

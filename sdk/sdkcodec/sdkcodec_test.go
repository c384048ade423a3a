package sdkcodec

import (
	"bytes"
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/payload"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// exampleOfManual returns the key file of the manual, and what it should produce. An implementation in Node has computed that.
func exampleOfManual() (keyFile, output string) {
	blocks := regexp.MustCompile("(?s)```text\n(.*?)```").FindAllStringSubmatch(string(must(os.ReadFile("../../docs/codecs.md"))), 2)
	return blocks[0][1], blocks[1][1]
}

func TestEncryptionIsThatOfTheManualHoweverTheFileIsSaved(t *testing.T) {
	file, want := exampleOfManual()
	windows := strings.ReplaceAll(file, "\n", "\r\n")
	for _, saved := range []string{
		file, strings.TrimSpace(file), "\ufeff" + windows, "\xff\xfe" + strings.Join(strings.Split(windows, ""), "\x00") + "\x00",
		strings.ReplaceAll(file, "\n", "\r"), strings.NewReplacer("\n", " # März\n\n ", " ", "\t").Replace(file),
	} {
		chain := payload.Chain{must(NewEncryption([]byte(saved)))}
		got := string(must(chain.Encode(t.Context(), []byte(`{"to":"ada"}`)))) + "\n" + chain.UniqueKey("index:"+strings.Repeat("0", 32)) + "\n"
		if got != want {
			t.Errorf("%q gives\n%s", saved, got)
		}
	}
}

func TestEncryptionNoticesEveryChange(t *testing.T) {
	file, _ := exampleOfManual()
	e := must(NewEncryption([]byte(file)))
	encrypted := must(e.Encode(t.Context(), []byte("ada")))
	for i := range encrypted {
		changed := bytes.Clone(encrypted)
		changed[i] ^= 1
		for _, damaged := range [][]byte{changed, encrypted[:i]} {
			if value, err := e.Decode(t.Context(), damaged); err == nil {
				t.Errorf("%x is read as %q", damaged, value)
			}
		}
	}
}

func TestBadKeyFilesAreRefusedWithoutTheirSecrets(t *testing.T) {
	const secret = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	for file, says := range map[string]string{
		"": "there is no key", "$": "line 1: expected", "key a $": `add "use NAME" with one of a, none`, "key a $\nuse $": "line 2: there is no key",
		"key $ a": "the name of a key", "key none $": "the name of a key", "key a A$": "not 32 bytes", "hash AAAA": "not 32 bytes",
		"key a $\nkey a $": "the same name", "use a\nuse b": "keep only one", "hash $\nhash $": "keep only one",
	} {
		_, err := NewEncryption([]byte(strings.ReplaceAll(file, "$", secret)))
		if err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), secret[:10]) {
			t.Errorf("%q: %v", file, err)
		}
	}
}

// countingStore hangs when it is asked for a value that it lacks.
type countingStore struct {
	values     map[string][]byte
	puts, gets int
}

func (s *countingStore) Put(_ context.Context, name string, value []byte) error {
	s.puts++
	s.values[name] = bytes.Clone(value)
	return nil
}

func (s *countingStore) Get(ctx context.Context, name string) ([]byte, error) {
	s.gets++
	if s.values[name] == nil {
		<-ctx.Done()
	}
	return bytes.Clone(s.values[name]), ctx.Err()
}

func TestLargeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &countingStore{values: map[string][]byte{}}
		large := must(NewLargeValues(LargeValuesConfig{Store: store, ThresholdBytes: 4, CacheBytes: 9}))
		encode := func(value string) string { return string(must(large.Encode(t.Context(), []byte(value)))) }
		wantCalls := func(after string, puts, gets int) {
			if store.puts != puts || store.gets != gets {
				t.Fatalf("after %s: %d puts and %d gets, want %d and %d", after, store.puts, store.gets, puts, gets)
			}
		}
		encode("tiny")
		first := encode("first")
		encode("first")
		wantCalls("a small value and a repeat", 1, 0)
		<-time.After(rewriteAfter)
		encode("first")
		wantCalls("a later repeat", 2, 0)
		second := encode("second") // it takes the place of the first one in the cache
		for range 3 {
			value := must(large.Decode(t.Context(), []byte(first)))
			if string(value) != "first" {
				t.Fatalf("read %q", value)
			}
			clear(value)
		}
		encode("first")
		wantCalls("a repeat that the cache had forgotten", 3, 1)
		<-time.After(rewriteAfter)
		encode("first")
		wantCalls("sending a value that was only read", 4, 1)

		store.values[second] = []byte("sec")
		for name, says := range map[string]string{second: "do not match the value's hash", "../other": "reference to the stored value is corrupt", nameOf(nil): "deadline exceeded"} {
			if _, err := large.Decode(t.Context(), []byte(name)); err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// gatedStore ends each Put with the next error from a channel.
type gatedStore struct {
	Store
	results chan error
	puts    atomic.Int32
}

func (s *gatedStore) Put(ctx context.Context, _ string, _ []byte) error {
	s.puts.Add(1)
	select {
	case err := <-s.results:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestCallersShareTheWriteOfAValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &gatedStore{results: make(chan error)}
		large := must(NewLargeValues(LargeValuesConfig{Store: store, ThresholdBytes: 1, CacheBytes: -1}))
		ended := make(chan error, 10)
		encode := func(ctx context.Context, callers int, wantPuts int32) {
			t.Helper()
			for range callers {
				go func() {
					_, err := large.Encode(ctx, []byte("shared"))
					ended <- err
				}()
			}
			synctest.Wait()
			if puts := store.puts.Load(); puts != wantPuts {
				t.Fatalf("%d puts, want %d", puts, wantPuts)
			}
		}
		wantEnds := func(callers int, want error) {
			t.Helper()
			for range callers {
				if err := <-ended; !errors.Is(err, want) {
					t.Errorf("a caller gets %v, want %v", err, want)
				}
			}
		}
		full := errors.New("the store is full")
		encode(t.Context(), 3, 1)
		store.results <- full
		wantEnds(3, full)

		// If the caller that writes gives up, another one takes over.
		impatient, giveUp := context.WithCancel(t.Context())
		encode(impatient, 1, 2)
		encode(t.Context(), 3, 2)
		giveUp()
		wantEnds(1, context.Canceled)
		store.results <- nil
		wantEnds(3, nil)
		encode(t.Context(), 1, 3)
		wantEnds(1, nil)
	})
}

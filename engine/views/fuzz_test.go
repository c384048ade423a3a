package views

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/engine/views/paging"
)

func FuzzPageTokensRoundTrip(f *testing.F) {
	f.Add(paging.Token(paging.Key{Node: 7}))
	f.Add(paging.EndToken(paging.LastEnd))
	f.Add(rankedNode{Rank: -3, Node: 7}.token())
	f.Add(eventKey{at: paging.LastEnd.At, node: 7}.token())
	readKey := func(token string) (paging.Key, error) { return paging.ReadToken(token, paging.Key{}) }
	f.Fuzz(func(t *testing.T, token string) {
		checkTokenRoundTrip(t, token, readKey, paging.Token)
		checkTokenRoundTrip(t, token, paging.ReadEndToken, paging.EndToken)
		checkTokenRoundTrip(t, token, readRankToken, rankedNode.token)
		checkTokenRoundTrip(t, token, readEventToken, eventKey.token)
	})
}

func checkTokenRoundTrip[K comparable](t *testing.T, token string, read func(string) (K, error), write func(K) string) {
	t.Helper()
	position, err := read(token)
	if err != nil {
		return
	}
	if again, err := read(write(position)); err != nil || again != position {
		t.Errorf("%q: %v is read back as %v, %v", token, position, again, err)
	}
}

// A truncated call yields its correct name and time, or nothing.
func FuzzCallHead(f *testing.F) {
	f.Add("charge", int64(1_800_000_000_000_000), uint8(5))
	f.Add("charge", int64(1_800_000_000_000_000), uint8(200))
	f.Fuzz(func(t *testing.T, name string, micros int64, headBytes uint8) {
		call := protowire.AppendString(protowire.AppendTag(nil, callNameField, protowire.BytesType), name)
		call = protowire.AppendVarint(protowire.AppendTag(call, callTimeField, protowire.VarintType), uint64(micros))
		head := call[:min(int(headBytes), len(call))]
		isWhole := len(head) == len(call)
		if got, _ := readCallHead(head); got != name && (got != "" || isWhole) {
			t.Errorf("%x has the name %q, want %q", head, got, name)
		}
		if at, ok := readCallTime(head); ok != isWhole || (ok && at.UnixMicro() != micros) {
			t.Errorf("%x has the time %v (%v), want %d", head, at, ok, micros)
		}
	})
}

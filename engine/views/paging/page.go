// Package paging (internal to the engine, not API) divides long lists into pages:
// positions, the tokens that stand for them, and searches that stop when their time is
// spent. It runs no SQL and starts no goroutine.
package paging

import (
	"encoding/base64"
	"encoding/binary"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
)

// Bounds of pages and of searches. A search looks at its budget after each step.
// Steps grow while they take less than searchStep, and shrink when they take more
// than twice as long. A row that is not in memory takes twenty times as long as
// one that is: mostRows bounds what a step takes that comes from the one to the
// other.
const (
	DefaultSize = 50
	largestPage = 500
	fewestRows  = 1_000 // of a step
	mostRows    = 4_000
	searchStep  = 20 * time.Millisecond
	Budget      = 200 * time.Millisecond
)

// Size returns the size of a page for which a caller has asked; 0 is the default.
func Size(asked int32) (int32, error) {
	switch {
	case asked == 0:
		return DefaultSize, nil
	case asked < 0 || asked > largestPage:
		return 0, tables.Invalid("page_size is %d, must be 1 to %d", asked, largestPage)
	}
	return asked, nil
}

// Key is a position in the order of (workflow, node).
type Key struct {
	ID   uid.Workflow
	Node int32
}

// LastKey is behind every key.
var LastKey = Key{uid.Workflow{
	0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, 1<<31 - 1}

// Compare returns a negative number if k is less than other, and 0 if they are equal.
func (k Key) Compare(other Key) int {
	for i := range k.ID {
		if k.ID[i] != other.ID[i] {
			return int(k.ID[i]) - int(other.ID[i])
		}
	}
	switch {
	case k.Node < other.Node:
		return -1
	case k.Node > other.Node:
		return 1
	}
	return 0
}

// Token writes a position for people to hand back unread.
func Token(k Key) string {
	b := binary.BigEndian.AppendUint32(k.ID[:], uint32(k.Node))
	return base64.RawURLEncoding.EncodeToString(b)
}

// ReadToken reads one; "" gives start.
func ReadToken(token string, start Key) (Key, error) {
	if token == "" {
		return start, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) != 20 {
		return Key{}, tables.Invalid("page_token %q does not belong to this list; send the next_page_token of the page before", token)
	}
	var k Key
	copy(k.ID[:], b)
	k.Node = int32(binary.BigEndian.Uint32(b[16:]))
	return k, nil
}

// EndKey is a position in the order of ends.
type EndKey struct {
	At time.Time
	Key
}

// LastEnd is behind every end.
var LastEnd = EndKey{time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), LastKey}

// Compare orders by time, then as Key does.
func (k EndKey) Compare(other EndKey) int {
	if c := k.At.Compare(other.At); c != 0 {
		return c
	}
	return k.Key.Compare(other.Key)
}

// EndToken writes a position in the order of ends.
func EndToken(k EndKey) string {
	b := binary.BigEndian.AppendUint64(nil, uint64(k.At.UnixMicro()))
	b = append(b, k.ID[:]...)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, uint32(k.Node)))
}

// ReadEndToken reads one; "" is the latest end.
func ReadEndToken(token string) (EndKey, error) {
	if token == "" {
		return LastEnd, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) != 28 {
		return EndKey{}, tables.Invalid("page_token %q does not belong to this list; send the next_page_token of the page before", token)
	}
	k := EndKey{At: time.UnixMicro(int64(binary.BigEndian.Uint64(b))).UTC()}
	if k.At.Before(time.Unix(0, 0)) || k.At.After(LastEnd.At) {
		return EndKey{}, tables.Invalid("page_token %q does not belong to this list; send the next_page_token of the page before", token)
	}
	copy(k.ID[:], b[8:])
	k.Node = int32(binary.BigEndian.Uint32(b[24:]))
	return k, nil
}

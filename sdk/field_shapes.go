package heddle

import (
	"bytes"
	"hash/maphash"
	"reflect"
	"sync/atomic"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Each replay checks all stored values for renamed fields, which costs more than decoding them. But most values of a type have
// the same shape: the same keys, nested in the same way. If one of them fills all fields, or has no unknown key, they all do.

var (
	// fittingShapes has the hashes of such shapes. A hash replaces the one that was at its index.
	fittingShapes [4096]atomic.Uint64
	// exactShapes is the same for the shapes that do both.
	exactShapes [4096]atomic.Uint64
	shapeSeed   = maphash.MakeSeed()
)

// typedJSON is a stored value with the Go type that reads it. It implements round.Gaps. The zero value has no gaps.
type typedJSON struct {
	stored []byte
	goType reflect.Type
}

// All is fieldGaps.All, but skips the comparison if the shape is known to have no gaps.
func (v typedJSON) All() *heddlev1.FieldGaps {
	if v.goType == nil {
		return &heddlev1.FieldGaps{}
	}
	shape := v.hashShape()
	known := &exactShapes[shape%uint64(len(exactShapes))]
	if known.Load() == shape {
		return &heddlev1.FieldGaps{}
	}
	gaps := compareWithType(v.stored, v.goType)
	if len(gaps.missing) == 0 && !gaps.hasUnknownKey {
		known.Store(shape)
	}
	return gaps.All()
}

// Dropped is fieldGaps.Dropped.
func (v typedJSON) Dropped(first *heddlev1.FieldGaps) string {
	if v.goType == nil {
		return ""
	}
	return compareWithType(v.stored, v.goType).Dropped(first)
}

// Renamed is fieldGaps.Renamed, but skips the comparison if the shape is known to fit.
func (v typedJSON) Renamed(first *heddlev1.FieldGaps) error {
	if v.goType == nil {
		return nil
	}
	shape := v.hashShape()
	known := &fittingShapes[shape%uint64(len(fittingShapes))]
	if known.Load() == shape {
		return nil
	}
	gaps := compareWithType(v.stored, v.goType)
	if len(gaps.missing) == 0 || !gaps.hasUnknownKey {
		known.Store(shape)
	}
	return gaps.Renamed(first)
}

// hashShape returns a hash of the type, and of the keys and brackets of the JSON.
func (v typedJSON) hashShape() uint64 {
	var hash maphash.Hash
	hash.SetSeed(shapeSeed)
	maphash.WriteComparable(&hash, v.goType)
	var lastString []byte
	for rest := v.stored; len(rest) > 0; {
		length := 1
		switch rest[0] {
		case '"':
			length = quotedLength(rest)
			lastString = rest[:length]
		case ':':
			_, _ = hash.Write(lastString) // a hash returns no errors
		case '{', '}', '[', ']':
			_ = hash.WriteByte(rest[0])
		}
		rest = rest[length:]
	}
	return hash.Sum64()
}

// quotedLength returns the length of the JSON string with which text begins, including its quotes.
func quotedLength(text []byte) int {
	for end := 1; ; end++ {
		distance := bytes.IndexByte(text[end:], '"')
		if distance < 0 {
			return len(text)
		}
		end += distance
		backslashes := end - len(bytes.TrimRight(text[:end], `\`))
		if backslashes%2 == 0 {
			return end + 1
		}
	}
}

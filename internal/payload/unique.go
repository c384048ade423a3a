package payload

import (
	"encoding/hex"
	"regexp"
)

// uniqueKeyHasher is heddle.UniqueKeyHasher.
type uniqueKeyHasher interface {
	HashUniqueKey(key string) (hash [16]byte, ok bool)
}

// hashOfArgs matches the end of a key that UniqueByArgs has made.
var hashOfArgs = regexp.MustCompile(`:[0-9a-f]{32}$`)

// UniqueKey returns the stored form of a key of UniqueByArgs. It returns the key itself if no codec
// hashes keys, or if the key has another shape.
func (c Chain) UniqueKey(key string) string {
	for _, codec := range c {
		hasher, ok := codec.(uniqueKeyHasher)
		if !ok {
			continue
		}
		if hash, ok := hasher.HashUniqueKey(key); ok {
			return hashOfArgs.ReplaceAllLiteralString(key, ":"+hex.EncodeToString(hash[:]))
		}
	}
	return key
}

// WithoutHashOfArgs shortens a key of UniqueByArgs to what it says about the kind. It returns any other key as it is.
func WithoutHashOfArgs(key string) string { return hashOfArgs.ReplaceAllLiteralString(key, ":...") }

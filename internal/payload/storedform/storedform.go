// Package storedform recognizes payloads that a codec has encoded. Unlike package payload, it does not depend on connect, so
// the engine's checks of messages can use it.
package storedform

import "bytes"

// Prefix begins every encoded payload. Unlike an object, an array with items of several types
// fits no struct, map or typed slice. So programs that know no codecs fail on it, and do not read zero values.
const Prefix = `["heddle_codec",`

// IsEncoded reports whether a payload, or the beginning of one, is in the stored form of codecs. The number
// of the version has to follow the prefix, because a list of words that a stranger has typed could begin with that too.
func IsEncoded(value []byte) bool {
	rest, hasPrefix := bytes.CutPrefix(value, []byte(Prefix))
	return hasPrefix && len(rest) > 0 && '0' <= rest[0] && rest[0] <= '9'
}

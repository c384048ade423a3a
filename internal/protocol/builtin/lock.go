package builtin

import (
	"encoding/json"
	"regexp"
	"strings"
)

const (
	// KeeperKeyPrefix begins the unique key of a keeper. The name of the lock follows, and then a colon and the key, or "#" and its hash.
	KeeperKeyPrefix = "lock:"
	// LockCallPrefix and the name of the lock make the name of the call that asks for a place.
	LockCallPrefix = "lock "
)

// PostToLockText says why a message from outside a flow is refused.
const PostToLockText = "that flow is part of a lock that Heddle manages, so you cannot post messages to it; to release the lock, cancel the flow that holds it"

// LockOfKeeper returns what people call the lock whose keeper has a unique key, such as "accounts/42". It leaves out a hashed key.
func LockOfKeeper(keeperKey string) string {
	text := strings.TrimPrefix(keeperKey, KeeperKeyPrefix)
	end := strings.IndexAny(text, ":#")
	switch {
	case end < 0:
		return text
	case text[end] == '#' || end == len(text)-1:
		return text[:end]
	}
	return text[:end] + "/" + text[end+1:]
}

// LockOfCall returns the name of the lock for which a call asks, without the number of the call.
func LockOfCall(call string) string {
	name := strings.TrimPrefix(call, LockCallPrefix)
	if end := strings.IndexAny(name, "#("); end >= 0 {
		return strings.TrimSpace(name[:end])
	}
	return name
}

// KeeperKeyOfClaim returns the unique key of the keeper that a claim asks. It returns "" if an earlier release has encoded the arguments.
func KeeperKeyOfClaim(args []byte) string {
	var claim struct{ KeeperKey string }
	if json.Unmarshal(args, &claim) != nil {
		return ""
	}
	return claim.KeeperKey
}

var releaseValue = regexp.MustCompile(`^\{"Release":"[0-9a-f/-]*","TakeOver":null\}$`)

// IsRelease reports whether a message gives a place back to a keeper. It checks the value too, because a program may have
// a key and a signal of the same names, and its values must not skip the codecs.
func IsRelease(key, signal string, value []byte) bool {
	return signal == ChangedSignal && strings.HasPrefix(key, KeeperKeyPrefix) && releaseValue.Match(value)
}

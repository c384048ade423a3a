// Package leftout has the headers by which programs and the engine talk about jobs that are left out.
package leftout

import (
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// KeysHeader has the keys of a job, with spaces between them. A job that is added to a workflow is left out if the
// workflow remembers one of its keys. A long list continues in heddle-leave-out-keys-2.
const KeysHeader = "heddle-leave-out-keys"

// RowHeader holds the row of a job that a workflow file has made from a list.
const RowHeader = "heddle-row"

// ReasonHeader says why a job was left out. The engine sets it.
const ReasonHeader = "heddle-left-out"

// The limits of one call of LeaveOut.
const (
	MostJobs = 2000
	MostKeys = 10_000
	KeyBytes = 64
)

func keysHeader(part int) string {
	if part == 1 {
		return KeysHeader
	}
	return KeysHeader + "-" + strconv.Itoa(part)
}

// SetKeys adds keys to the headers of a job.
func SetKeys(headers map[string]string, keys []string) {
	part := 1
	for _, key := range keys {
		if len(headers[keysHeader(part)])+1+len(key) > bounds.HeaderValue {
			part++
		}
		name := keysHeader(part)
		headers[name] = strings.TrimPrefix(headers[name]+" "+key, " ")
	}
}

// Keys returns the keys in the headers of a job.
func Keys(headers map[string]string) []string {
	var keys []string
	for part := 1; headers[keysHeader(part)] != ""; part++ {
		keys = append(keys, strings.Fields(headers[keysHeader(part)])...)
	}
	return keys
}

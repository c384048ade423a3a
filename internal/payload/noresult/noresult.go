// Package noresult has the value that is stored in place of a result which cannot be encoded or is too large.
// The engine and the SDK both write it. The admin page and the command line show its JSON.
package noresult

import (
	"encoding/json"
	"errors"
)

// The SDK wraps these beside its ErrNoResult, so that the ready-made worker can tell why a job has no result.
var (
	ErrNotEnded = errors.New("it has not ended")
	ErrLost     = errors.New("the job succeeded, but its result was lost")
)

type marker struct {
	Why string `json:"heddle_no_result"`
}

// prefix begins the JSON of every marker.
const prefix = `{"heddle_no_result":`

// Marker returns a stand-in for a result that cannot be stored, which says why. Failing the job would
// not help: it would repeat work that is done, and its next result would be like the first.
func Marker(why string) []byte {
	body, err := json.Marshal(marker{why})
	if err != nil { // a string always has a JSON text
		return []byte(prefix + `"unknown"}`)
	}
	return body
}

// Why reports whether a result was made by Marker, and returns the reason in it.
func Why(result []byte) (why string, lost bool) {
	if len(result) < len(prefix) || string(result[:len(prefix)]) != prefix {
		return "", false
	}
	var m marker
	if json.Unmarshal(result, &m) != nil {
		return "", false
	}
	return m.Why, true
}

package attempt

import "encoding/json"

// DefaultMaxResultBytes is the largest result that an engine accepts, unless it was started
// with another limit. The worker leaves the check to the engine. sdktest and previews use this number.
const DefaultMaxResultBytes = 1 << 20

// lostResult is stored in place of the result of a job that has succeeded, if the real result
// cannot be encoded or is too large. The admin page and the command line show its JSON.
type lostResult struct {
	Why string `json:"heddle_no_result"`
}

// lostPrefix begins the JSON of every lostResult.
const lostPrefix = `{"heddle_no_result":`

// LostResult returns a stand-in for a result that cannot be stored, which says why. Failing the job would
// not help: it would repeat work that is done, and its next result would be like the first.
func LostResult(why string) []byte {
	body, err := json.Marshal(lostResult{why})
	if err != nil { // a string always has a JSON text
		return []byte(lostPrefix + `"unknown"}`)
	}
	return body
}

// WhyLost reports whether a result was made by LostResult, and returns the reason in it.
func WhyLost(result []byte) (why string, lost bool) {
	if len(result) < len(lostPrefix) || string(result[:len(lostPrefix)]) != lostPrefix {
		return "", false
	}
	var l lostResult
	if json.Unmarshal(result, &l) != nil {
		return "", false
	}
	return l.Why, true
}

package attempt

import "encoding/json"

// DefaultMaxResultBytes is how many bytes an engine takes as a result unless it was started
// with another limit. The SDK does not enforce it; sdktest does.
const DefaultMaxResultBytes = 1 << 20

// lostResult stands where the result of a job would be that has succeeded, but
// whose result could not be kept. People see it as it is.
type lostResult struct {
	Why string `json:"heddle_no_result"`
}

// lostPrefix begins the JSON of every lostResult.
const lostPrefix = `{"heddle_no_result":`

// LostResult makes a result that says why there is none. To do the work again
// would not mend that: the next result would be like the first.
func LostResult(why string) []byte {
	body, err := json.Marshal(lostResult{why})
	if err != nil { // a string always has a JSON text
		return []byte(lostPrefix + `"unknown"}`)
	}
	return body
}

// WhyLost tells a result that was made by LostResult from all others, and gives
// the reason.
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

package readyworker

import (
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// errorInBody returns the error in a body that unmistakably reports a failure, or an empty text. That is a JSON object
// with "ok": false and an error, as Slack sends it, or the errors of GraphQL without data.
func errorInBody(body string) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(body), &fields) != nil {
		return ""
	}
	if named := string(fields["error"]); string(fields["ok"]) == "false" && named != "null" && named != `""` {
		return named
	}
	for name, value := range fields {
		isEmptyData := name == "data" && string(value) == "null"
		if name != "errors" && name != "extensions" && !isEmptyData {
			return ""
		}
	}
	var listed []struct{ Message string }
	if json.Unmarshal(fields["errors"], &listed) != nil || len(listed) == 0 || listed[0].Message == "" {
		return ""
	}
	return string(fields["errors"])
}

// hasRateLimitCode reports whether the result of errorInBody is Slack's code for a rate limit, or has only those
// of Shopify or GitHub.
func hasRateLimitCode(reported string) bool {
	type graphQLError struct {
		Type       string
		Extensions struct{ Code string }
	}
	var listed []graphQLError
	if json.Unmarshal([]byte(reported), &listed) != nil {
		return reported == `"ratelimited"`
	}
	return len(listed) > 0 && !slices.ContainsFunc(listed, func(e graphQLError) bool { return e.Extensions.Code != "THROTTLED" && e.Type != "RATE_LIMITED" })
}

// rateLimitWords are those of GitHub, Google and Salesforce in the body of a 403.
var rateLimitWords = regexp.MustCompile(`secondary rate limit|"(rate|userRate|daily)LimitExceeded"|"REQUEST_LIMIT_EXCEEDED"`)

// statusEnhanceYourCalm is what Mailgun and others send instead of 429.
const statusEnhanceYourCalm = 420

// isRateLimit reports whether a response that is not a success asks for fewer calls. Some servers do that with a 403, or
// with an error inside a 200. Their wording changes, so a response that would fail permanently also counts if it says
// that no calls are left.
func (r response) isRateLimit() bool {
	switch {
	case r.Status == http.StatusTooManyRequests, r.Status == statusEnhanceYourCalm:
		return true
	case r.hasNoCallsLeft() && !worthRetrying(r.Status):
		return true
	case r.Status == http.StatusForbidden:
		return rateLimitWords.MatchString(r.Body)
	}
	return r.Status < 300 && hasRateLimitCode(errorInBody(r.Body))
}

func (r response) hasNoCallsLeft() bool { return r.Headers["X-Ratelimit-Remaining"] == "0" }

// untilReset returns the time until a rate limit allows calls again, or 0 if the response does not say.
func (r response) untilReset(now time.Time) time.Duration {
	var telegram struct {
		Parameters struct {
			RetryAfter int32 `json:"retry_after"`
		}
	}
	if json.Unmarshal([]byte(r.Body), &telegram) == nil && telegram.Parameters.RetryAfter > 0 {
		return time.Duration(telegram.Parameters.RetryAfter) * time.Second
	}
	seconds, err := strconv.ParseInt(r.Headers["X-Ratelimit-Reset"], 10, 64)
	wait := time.Unix(seconds, 0).Sub(now)
	if err != nil || !r.hasNoCallsLeft() || wait < 0 || wait > 24*time.Hour { // Some servers use other units.
		return 0
	}
	return wait
}

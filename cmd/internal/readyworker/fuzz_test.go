package readyworker

import (
	"net/http"
	"testing"
	"time"
	"unicode/utf8"
)

// No response yields a negative delay, or text that cannot be stored.
func FuzzResponse(f *testing.F) {
	f.Add("2.5", `{"ok":false,"error":"ratelimited","parameters":{"retry_after":3}}`)
	f.Add("Fri, 18 Dec 2026 15:01:00 GMT", `{"data":null,"errors":[{"message":"slow","type":"RATE_LIMITED"}]}`)
	f.Add("text/plain; charset=utf-16", "\xff\xfea\x00")
	now := time.Date(2026, 12, 18, 15, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, header, body string) {
		text, _ := textOfBody(body, http.Header{"Content-Type": {header}})
		if !utf8.ValidString(text + errorInBody(text)) {
			t.Errorf("the body becomes %q", text)
		}
		res := response{Body: text, Headers: map[string]string{"X-Ratelimit-Remaining": "0", "X-Ratelimit-Reset": header}}
		if delay, _ := retryAfter(header, now); delay < 0 || res.untilReset(now) < 0 {
			t.Errorf("the delays are %v and %v", delay, res.untilReset(now))
		}
	})
}

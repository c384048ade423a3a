package readyworker

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestTheStatusAloneDoesNotDecide(t *testing.T) {
	const succeeds, fails, retries = "succeeds", "fails", "retries"
	for _, c := range []struct {
		status              int
		method              string // POST if empty
		header, value, body string
		expect              []int
		want                string
	}{
		{status: 200, body: `{"ok":false,"error":"channel_not_found"}`, want: fails},
		{status: 200, body: `{"ok":false,"error":"channel_not_found"}`, expect: []int{200}, want: succeeds},
		{status: 200, body: `{"ok":false,"error":"ratelimited"}`, want: retries},
		{status: 200, body: `{"errors":[{"message":"No such field"}],"data":null}`, want: fails},
		{status: 200, body: `{"errors":[{"message":"Throttled","extensions":{"code":"THROTTLED"}}],"extensions":{}}`, want: retries},
		{status: 200, body: `{"errors":[{"message":"row 7 throttled"}]}`, want: fails},
		{status: 200, header: "Retry-After", value: "1", body: `{"ok":false,"error":"rate limit of row 7"}`, want: fails},
		{status: 200, method: http.MethodGet, body: `{"ok":false,"error":"db down"}`, want: succeeds},
		{status: 200, body: `{"ok":false,"error":"already_reacted"}`, expect: []int{200}, want: succeeds},
		{status: 200, body: `{"errors":[{"message":"No such field"}],"data":{"a":1}}`, want: succeeds},
		{status: 200, body: `{"errors":[{"message":"Disk full"}],"page":1}`, want: succeeds},
		{status: 200, body: `{"errors":[]}`, want: succeeds},
		{status: 200, body: `{"ok":false}`, want: succeeds},
		{status: 200, body: `{"ok":true,"error":"none"}`, want: succeeds},
		{status: 200, header: "X-RateLimit-Remaining", value: "0", want: succeeds},
		{status: 403, header: "X-RateLimit-Remaining", value: "0", want: retries},
		{status: 403, header: "X-RateLimit-Remaining", value: "7", want: fails},
		{status: 403, body: "You have exceeded a secondary rate limit.", want: retries},
		{status: 403, body: `[{"message":"TotalRequests Limit exceeded.","errorCode":"REQUEST_LIMIT_EXCEEDED"}]`, want: retries},
		{status: 409, header: "Stripe-Should-Retry", value: "true", want: retries},
		{status: 409, want: fails},
		{status: 420, want: retries},
		{status: 400, header: "X-RateLimit-Remaining", value: "0", want: retries},
		{status: 400, header: "X-RateLimit-Remaining", value: "1", want: fails},
		{status: 200, header: "X-RateLimit-Remaining", value: "0", body: `{"errors":[{"type":"RATE_LIMIT","message":"a"}]}`, want: retries},
		{status: 423, want: retries},
		{status: 403, body: `{"error":{"errors":[{"reason":"userRateLimitExceeded"}]}}`, want: retries},
		{status: 403, body: `{"error":{"errors":[{"reason": "dailyLimitExceeded"}]}}`, want: retries},
		{status: 403, body: `{"error":{"errors":[{"reason":"teamDriveFileLimitExceeded"}]}}`, want: fails},
		{status: 200, body: `{"errors":[{"type":"RATE_LIMITED","message":"API rate limit exceeded"}]}`, want: retries},
		{status: 200, body: `{"errors":[{"type":"RATE_LIMITED","message":"a"},{"type":"NOT_FOUND","message":"b"}]}`, want: fails},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.header != "" {
				w.Header().Set(c.header, c.value)
			}
			w.WriteHeader(c.status)
			w.Write([]byte(c.body))
		}))
		_, err := callURL(t.Context(), request{URL: server.URL, Method: cmp.Or(c.method, http.MethodPost), Expect: c.expect})
		server.Close()
		got := retries
		if err == nil {
			got = succeeds
		} else if heddle.IsNoRetry(err) {
			got = fails
		}
		if got != c.want {
			t.Errorf("%+v: it %s: %v", c, got, err)
		}
	}
}

func TestARateLimitIsAwaitedUntilItsReset(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	if got := (response{Body: `{"ok":false,"parameters":{"retry_after":300}}`}).untilReset(now); got != 5*time.Minute {
		t.Errorf("Telegram's 300 seconds are read as %v", got)
	}
	for reset, want := range map[int64]time.Duration{now.Unix() + 1800: 30 * time.Minute, 60: 0, now.UnixMilli(): 0} {
		res := response{Headers: map[string]string{"X-Ratelimit-Remaining": "0", "X-Ratelimit-Reset": strconv.FormatInt(reset, 10)}}
		if got := res.untilReset(now); got != want {
			t.Errorf("%d: %v, want %v", reset, got, want)
		}
	}
}

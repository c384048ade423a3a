package enginetest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
)

// CallJSON calls an API method with JSON, as curl does, and returns the response. An error response has the key "code".
// The headers are pairs of name and value.
func CallJSON(t testing.TB, base, method, body string, headers ...string) map[string]any {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, base+"/heddle.v1."+method, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	var answer map[string]any
	if err := json.Unmarshal(bytes.TrimSpace(text), &answer); err != nil {
		t.Fatalf("%s: %s: %q", method, res.Status, text)
	}
	return answer
}

// MustCallJSON is CallJSON for a call that must succeed.
func MustCallJSON(t testing.TB, base, method, body string, headers ...string) map[string]any {
	t.Helper()
	answer := CallJSON(t, base, method, body, headers...)
	if code, failed := answer["code"].(string); failed {
		t.Fatalf("%s %s: %s: %v", method, body, code, answer["message"])
	}
	return answer
}

// HTTPGet requests a URL, and returns the status and the body.
func HTTPGet(t *testing.T, url string) (status int, body string) {
	t.Helper()
	return HTTPGetWith(t, http.DefaultClient, url)
}

// HTTPGetWith is HTTPGet with another client.
func HTTPGetWith(t *testing.T, c *http.Client, url string) (status int, body string) {
	t.Helper()
	res, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(b)
}

package readyworker

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

// A result always fits, whatever JSON makes of it, and keeps as much as it can.
func TestResultsFit(t *testing.T) {
	rounds.Usual(t)
	many := make(map[string]string)
	var list []string
	answer := strings.Repeat("<no> such user ", 10)
	for i := range 5000 {
		many[fmt.Sprintf("x%05d@example.org", i)] = answer
		list = append(list, fmt.Sprintf("x%05d@example.org", i))
	}
	for _, limit := range []int{4 << 10, 1 << 20} {
		for _, text := range []string{strings.Repeat("\x00", bodyLimit), strings.Repeat("<本\"", bodyLimit/5), strings.Repeat("a", bodyLimit/2) + strings.Repeat("\x01", bodyLimit/2)} {
			page := response{Body: text, Headers: many}.fit(limit)
			printed := output{Stdout: text, Stderr: text}.fit(limit)
			check(t, limit, page, page.Truncated)
			check(t, limit, printed, printed.Truncated)
			if !strings.HasPrefix(text, page.Body) || !strings.HasPrefix(text, printed.Stderr) {
				t.Error("the text has changed")
			}
		}
		mailed := sent{Receipt: sdkmail.Receipt{Accepted: list, Refused: many, Later: many}}.fit(limit)
		check(t, limit, mailed, mailed.Truncated)
	}
	small := response{Body: "<a>", Headers: map[string]string{"A": "b"}}
	if got := small.fit(1 << 20); got.Body != "<a>" || got.Headers["A"] != "b" || got.Truncated {
		t.Errorf("a small result: %+v", got)
	}
}

func check(t *testing.T, limit int, result any, truncated bool) {
	t.Helper()
	raw, err := json.Marshal(result)
	if err != nil {
		t.Fatal(err)
	}
	if len(raw) > limit || truncated && len(raw) < limit/4 {
		t.Errorf("%T has %d bytes of %d, truncated: %v", result, len(raw), limit, truncated)
	}
}

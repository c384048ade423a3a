//go:build slow

package engine

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// While an older engine may lead, workers are promised nothing that it would not keep.
func TestRevisionOfTheProtocolDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	e, c := newEngine(t, func(c *Config) {
		*c = atLevel(*c, ability.Languages-1)
		c.SessionTTL = 10 * time.Minute
	})
	c.Put(enginetest.Lone("k", "", nil))
	u := user{t, e, "ada"}
	u.gets("ttl: 2h0m0s is longer than 1h", "WorkerService/OpenSession", `{"worker": "w", "slots": 1, "ttl": "7200s"}`)
	opened := u.call("WorkerService/OpenSession", `{"worker": "w", "slots": 1, "ttl": "3600s"}`)
	polled := u.call("WorkerService/Poll", pollOf, opened["session"])
	if opened["ttl"] != "600s" || polled["leases"] == nil || polled["revision"] != nil {
		t.Errorf("%v, %v", opened, polled)
	}
}

// user makes calls by hand.
type user struct {
	t    *testing.T
	e    *Engine
	name string
}

func (u user) call(method, format string, args ...any) map[string]any {
	u.t.Helper()
	return enginetest.CallJSON(u.t, u.e.URL(), method, fmt.Sprintf(format, args...), "X-User", u.name)
}

// gets fails unless the answer, as JSON, has a text.
func (u user) gets(want, method, format string, args ...any) {
	u.t.Helper()
	if got, _ := json.Marshal(u.call(method, format, args...)); !strings.Contains(string(got), want) {
		u.t.Errorf("%s of %s: %s, want %s", method, u.name, got, want)
	}
}

const pollOf = `{"session": %q, "poll": 1, "maxJobs": 1, "queues": [{"queue": "default"}], "kinds": ["k"], "wait": "60s"}`

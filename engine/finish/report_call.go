package finish

import (
	"sync"

	"github.com/heddle-io/heddle/engine/model"
)

// reportCall collects the responses to the reports of one call.
type reportCall struct {
	mu          sync.Mutex
	unanswered  int
	results     []model.Reported
	isAbandoned bool          // the caller no longer waits, so later responses are dropped
	done        chan struct{} // closed when every report has its response
}

// respond sets the response to the report at index i. It does nothing if c is nil or abandoned, or if the report has
// a response already.
func (c *reportCall) respond(i int, r model.Reported) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isAbandoned || c.results[i].Verdict != 0 {
		return
	}
	c.results[i] = r
	c.unanswered--
	if c.unanswered == 0 {
		close(c.done)
	}
}

// abandon stops collecting and returns the responses. The reports that have none yet get the verdict Resend, with
// the reason why.
func (c *reportCall) abandon(why string) []model.Reported {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isAbandoned = true
	for i := range c.results {
		if c.results[i].Verdict == 0 {
			c.results[i] = resend(why)
		}
	}
	return c.results
}

// wasAbandoned reports whether the call was abandoned. It is false if c is nil: an end that the scheduler has found
// must be written although nobody waits for it.
func (c *reportCall) wasAbandoned() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isAbandoned
}

func resend(why string) model.Reported { return model.Reported{Verdict: model.Resend, Reason: why} }

func invalid(why string) model.Reported {
	return model.Reported{Verdict: model.Invalid, Reason: why}
}

var reportStale = model.Reported{Verdict: model.Stale, Reason: "the lease is gone"}

//go:build slow

package sdkmail

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
)

// Time is simulated, so the counts do not depend on the machine.
func TestWorkersReachWhatIsAllowed(t *testing.T) {
	for name, limit := range map[string]struct {
		server  func() func(mailtest.Turn) string
		allowed int // in a minute
	}{
		"rate":                  {func() func(mailtest.Turn) string { return limitedRate(".", tooFast, true) }, 14 * 60},
		"rate at the sender":    {func() func(mailtest.Turn) string { return limitedRate("MAIL", tooFast, true) }, 14 * 60},
		"rate by whole seconds": {func() func(mailtest.Turn) string { return limitedRate(".", tooFast, false) }, 14 * 60},
		"rate in unknown words": {func() func(mailtest.Turn) string { return limitedRate(".", "451 easy now", true) }, 14 * 60},
		"connections":           {func() func(mailtest.Turn) string { return threeAtOnce(tooMany) }, 6 * 60},
	} {
		for _, workers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", workers), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startCampaign(t, workers, limit.server(), "PIPELINING")
					c.add(2*limit.allowed, "reader", "")
					sent, charged, last := c.after(time.Minute)
					refused := c.server.Count("MAIL") - sent
					t.Logf("%d of %d sent, %d refused", sent, limit.allowed, refused)
					if sent < limit.allowed*8/10 || charged > 0 || refused > 100*workers {
						t.Errorf("%d charged: %v", charged, last)
					}
				})
			})
		}
	}
}

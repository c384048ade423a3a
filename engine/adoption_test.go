//go:build slow

package engine

import (
	"cmp"
	"context"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// TestTwoClustersOnOneDatabase covers the remaining way to adopt a database, the call of the API.
func TestAdoptionHoldsOnlyIfJobsMayHaveBeenRunning(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after func(testing.TB, string) Config
	}{
		"a lost data directory":       {testConfig, testConfig},
		"from Raft to discovery":      {testConfig, replicaOf},
		"from discovery mode to Raft": {replicaOf, testConfig},
	} {
		adopt := func(t *testing.T, old *Engine) *Engine {
			stopEngine(t, old)
			config := c.after(t, old.cfg.Postgres)
			config.Adopt = true
			e := startEngine(t, config)
			await.Until(t, "the engine leads", e.isDispatching)
			return e
		}
		t.Run(name+", with a running job", func(t *testing.T) {
			t.Parallel()
			config := c.before(t, enginetest.Database(t))
			config.Listen = cmp.Or(config.Listen, "127.0.0.1:0")
			config.SessionTTL = time.Minute // the engine must not notice that its worker is lost
			old := startEngine(t, config)
			started := make(chan struct{}, 1)
			worker := enginetest.Dial(t, old.Addr()).Work(1, map[string]enginetest.Handler{
				"charge": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
					started <- struct{}{}
					<-ctx.Done()
					return nil
				},
			})
			submitted(t, inside(t, old), heddle.NewKind[int, int]("charge").Job(1, heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}}))
			await.Receive(t, "the job starts", started)
			worker.Die()
			checkHeldThenResume(t, adopt(t, old), "may have been running")
		})
		t.Run(name+", with a job that is not due", func(t *testing.T) {
			t.Parallel()
			old := startEngine(t, c.before(t, enginetest.Database(t)))
			checkContinues(t, old)
			submitted(t, inside(t, old), echo.Job(1, heddle.JobOptions{Delay: time.Hour}))
			checkContinues(t, adopt(t, old))
		})
	}
}

package api

import (
	"context"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

func TestKeyForOnePeriodStopsNoTime(t *testing.T) {
	t.Parallel()
	e := harness.StartEngine(t, harness.EngineConfig(t, enginetest.Database(t)))
	client, digest := harness.InProcessClient(t, e), heddle.NewKind[int, heddle.None]("digest")
	w := heddle.NewWorker(client, heddle.WorkerConfig{})
	digest.Do(w, func(context.Context, int) error { return nil })
	done := make(chan error)
	go func() { done <- w.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	work := digest.Job(0, heddle.JobOptions{Unique: "digest", UniqueFor: time.Second})
	if err := client.PutSchedule(t.Context(), heddle.Schedule{Name: "digest", Cron: "* * * * * *", Jitter: 400 * time.Millisecond, Work: work}); err != nil {
		t.Fatal(err)
	}
	fates := map[heddle.Fate]int{}
	await.Until(t, "five runs have started", func() bool {
		clear(fates)
		for s, err := range client.Schedules(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			for _, fire := range s.Fires {
				fates[fire.Fate] += fire.Times
			}
		}
		return fates[heddle.FateStarted] >= 5 || fates[heddle.FateJoined] > 0
	})
	if fates[heddle.FateJoined] > 0 {
		t.Errorf("a time has joined the run before it: %v", fates)
	}
}

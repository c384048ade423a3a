package main

import (
	"context"
	"fmt"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// repair backfills the last two nights, and then reruns the second with a corrected subject.
func repair(ctx context.Context, c *heddle.Client) error {
	nights, err := c.Backfill(ctx, "nightly", time.Now().AddDate(0, 0, -2), time.Now(), heddle.OverlapQueue)
	if err != nil {
		return fmt.Errorf("backfill: %w", err)
	}
	fmt.Printf("backfilling %d nights, one after the other\n", nights)
	run, err := lastRun(ctx, c)
	if err != nil {
		return err
	}
	if err := awaitSuccess(ctx, run); err != nil {
		return err
	}

	// The "newsletter" job succeeded, so a retry would skip it. A rerun repeats that job and the emails that depend on it.
	jobs, err := run.Rerun(ctx, "newsletter", heddle.RerunOptions{Args: "what really happened"})
	if err != nil {
		return fmt.Errorf("rerun: %w", err)
	}
	fmt.Printf("rerunning %d jobs of the last night\n", jobs)
	return awaitSuccess(ctx, run)
}

// awaitSuccess waits for a run, and returns an error unless it succeeds.
func awaitSuccess(ctx context.Context, run *heddle.Run) error {
	outcome, err := run.Wait(ctx)
	if err == nil && outcome != heddle.Succeeded {
		return fmt.Errorf("the run ended as %s", outcome)
	}
	return err
}

// lastRun waits until the schedule's latest occurrence has started, and returns its run.
func lastRun(ctx context.Context, c *heddle.Client) (*heddle.Run, error) {
	for {
		for s, err := range c.Schedules(ctx) {
			if err != nil {
				return nil, err
			}
			if s.Name == "nightly" && len(s.Fires) > 0 && s.Fires[0].Run != "" {
				return c.Run(s.Fires[0].Run), nil
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

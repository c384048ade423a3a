package readyworker

import (
	"context"
	"fmt"
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// throttled handles a server that turns requests away. If the job uses a name for it, one
// that starts with the kind, such as "smtp/our-provider", no job that uses that name starts
// until wait has passed. It returns nil if there is no such name: then only this job waits.
func throttled(ctx context.Context, kind string, wait time.Duration, err error) error {
	if name := resourceOf(ctx, kind); name != "" {
		return fmt.Errorf("%w: %w", heddle.Throttled(name, wait), err)
	}
	return nil
}

// resourceOf returns the job's name for its server, or "".
func resourceOf(ctx context.Context, kind string) string {
	for _, name := range heddle.JobInfo(ctx).Uses {
		if strings.HasPrefix(name, kind+"/") {
			return name
		}
	}
	return ""
}

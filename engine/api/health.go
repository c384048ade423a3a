package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// pingTimeout bounds how long a readiness check waits for Postgres.
const pingTimeout = 2 * time.Second

// serveHealth answers that the process is up.
func serveHealth(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprintln(w, "ok")
}

// readinessHandler answers whether calls can be served: Postgres is there and takes writes,
// and the leader hands out jobs.
func readinessHandler(deps Deps) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), pingTimeout)
		defer cancel()
		var missing []string
		if err := deps.Ping(ctx); err != nil {
			missing = append(missing, describePostgresError(err))
		}
		if !deps.Scheduler.Ready() {
			missing = append(missing, "no leader dispatches")
		}
		if deps.Cluster != nil {
			if len(missing) == 0 {
				if why := deps.Cluster.Stalled(ctx); why != "" {
					missing = append(missing, why)
				}
			} else if trouble := deps.Cluster.Here().GetTrouble(); trouble != "" {
				missing = append(missing, trouble)
			}
		}
		if len(missing) > 0 {
			http.Error(w, strings.Join(missing, "\n"), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ready")
	}
}

// describePostgresError says what is wrong with Postgres.
func describePostgresError(err error) string {
	if e := outageError(err); e != nil {
		return e.Message()
	}
	return "postgres cannot be reached"
}

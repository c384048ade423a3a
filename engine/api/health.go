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

// serveHealth serves /healthz, which only says that the process is running.
func serveHealth(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprintln(w, "ok")
}

// readinessHandler returns the handler of /readyz. The engine is ready if Postgres can be reached
// and accepts writes, and if the leader hands out jobs. Otherwise the response lists what is wrong.
func readinessHandler(deps Deps) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if problems := ReadinessProblems(r.Context(), deps); len(problems) > 0 {
			http.Error(w, strings.Join(problems, "\n"), http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ready")
	}
}

// ReadinessProblems returns why the engine is not ready. It uses only Ping, Scheduler and Cluster of deps.
func ReadinessProblems(ctx context.Context, deps Deps) []string {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var problems []string
	if err := deps.Ping(ctx); err != nil {
		problems = append(problems, describePostgresError(err))
	}
	if !deps.Scheduler.Ready() {
		problems = append(problems, "no leader is dispatching jobs")
	}
	var clusterProblem string
	switch {
	case deps.Cluster == nil:
	case len(problems) == 0:
		clusterProblem = deps.Cluster.Stalled(ctx) // the leader may have trouble that this engine does not
	default:
		clusterProblem = deps.Cluster.Here().GetTrouble() // it may explain the problems above
	}
	if clusterProblem != "" {
		problems = append(problems, clusterProblem)
	}
	return problems
}

// describePostgresError says why a ping has failed, without details such as addresses.
func describePostgresError(err error) string {
	if e := outageError(err); e != nil {
		return e.Message()
	}
	return "postgres cannot be reached"
}

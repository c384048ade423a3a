package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/internal/uid"
)

// auditCloseTimeout is how long a stop waits for the last entries of the audit to be stored.
const auditCloseTimeout = 2 * time.Second

// newAuditRecorder returns the recorder of the audit, and registers its metrics.
func (e *Engine) newAuditRecorder() *audit.Recorder {
	recorder := audit.New(audit.Config{
		Store:  func(ctx context.Context, entries []audit.Entry) error { return e.store.AddToTrail(ctx, entries) },
		Now:    func() time.Time { return time.UnixMicro(e.clock.now()) },
		Logger: e.log,
		ToLog:  e.cfg.AuditLog,
		FirstRuns: func(ctx context.Context, runs []uid.Workflow) (map[uid.Workflow]uid.Workflow, error) {
			return e.store.FirstRuns(ctx, runs)
		},
	})
	register := func(count *atomic.Int64, opts prometheus.CounterOpts) {
		e.metrics.registry.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return float64(count.Load()) }))
	}
	for code, count := range map[string]*atomic.Int64{"unauthenticated": &recorder.Unauthenticated, "permission_denied": &recorder.Denied} {
		register(count, prometheus.CounterOpts{
			Name:        "heddle_refused_calls_total",
			Help:        "Calls that this node rejected because the caller was not authenticated or lacked permission.",
			ConstLabels: prometheus.Labels{"code": code},
		})
	}
	register(&recorder.Lost, prometheus.CounterOpts{
		Name: "heddle_audit_lost_entries_total",
		Help: "Audit log entries that this node dropped because too many were waiting to be written to Postgres.",
	})
	return recorder
}

// closeAudit stores the last entries of the audit. Call it when no more calls are served.
func (e *Engine) closeAudit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, auditCloseTimeout)
	defer cancel()
	if err := e.audit.Close(ctx); err != nil {
		e.log.Warn("the last audit entries were not stored", "error", err)
	}
}

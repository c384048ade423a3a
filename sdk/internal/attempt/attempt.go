// Package attempt is the seam between handlers and what runs them: the worker,
// which speaks to an engine, and sdktest, which is one in memory. It holds what a
// handler's context carries and the rules by which a handler's end becomes an
// ending. It starts no goroutine and does no I/O.
package attempt

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// LoneJobPath is the path, in Results, of the job of a run that was submitted as a single job, also after nodes were
// added to it. In other runs it is the workflow.
const LoneJobPath = "/"

// Backend is what a running handler may ask of the engine.
type Backend interface {
	// Results reads the results of a job or of the jobs directly in a batch.
	// The path is resolved from the job's own batch outwards.
	Results(ctx context.Context, path string, each func(*heddlev1.ResultsResponse) error) error
	// Append adds nodes to the job's own batch, once per key.
	Append(ctx context.Context, key string, graph *heddlev1.Graph) error
	// ReadSteps reads what earlier attempts have stored.
	ReadSteps(ctx context.Context) (StoredSteps, error)
	// StoreStep stores the result of a step, and returns the one that counts.
	StoreStep(ctx context.Context, name string, result []byte, ran time.Duration) ([]byte, error)
	// FinishInTx is told that the handler finishes the job in its own transaction. write
	// does so in the database of the engines.
	FinishInTx(result []byte, write func() error) error
	// RecordProgress is how far the handler is.
	RecordProgress(done, total int64, note string)
	// RecordLogLine is told each line that the handler's logger prints. It may not keep the text.
	RecordLogLine(at time.Time, level slog.Level, text []byte)
}

// Attempt is one run of a handler.
type Attempt struct {
	Lease   *heddlev1.Lease
	Session uint64
	Backend Backend
	// BaseLogger is the logger of whoever runs the attempt; Logger adds the job to it.
	BaseLogger *slog.Logger
	// ThenGraph makes the graph that continues the workflow; nil: none. ThenGroup is
	// the group the handler fills, of a type of the SDK.
	ThenGraph func() (*heddlev1.Graph, error)
	ThenGroup any
	// OnProgress is called by a handler that is alive; nil: nobody wants to know.
	OnProgress func(done, total int64, note string)
	// WrapStep wraps the work of each step that runs, in a job or a flow. It may be nil.
	WrapStep func(name string, do StepFunc) StepFunc

	// RoundResult is how the round of a flow has ended; nil: none has.
	RoundResult *RoundResult
	// NoJobLogs: what the handler logs is only printed.
	NoJobLogs bool
	// ReplaceLogAttr rewrites the attributes of lines for the Backend. It may be nil.
	ReplaceLogAttr func(groups []string, a slog.Attr) slog.Attr

	steps  atomic.Pointer[memory]      // nil: it has not asked for steps
	logger atomic.Pointer[slog.Logger] // nil: nor for its logger
}

// StepFunc is the work of a step.
type StepFunc = func(context.Context) ([]byte, error)

// WrappedStep returns the work of a step with WrapStep around it.
func (a *Attempt) WrappedStep(name string, do StepFunc) StepFunc {
	if a.WrapStep == nil {
		return do
	}
	return a.WrapStep(name, do)
}

type key struct{}

// ContextKey is the context key under which From finds an Attempt.
var ContextKey any = key{}

// With returns a context that carries a.
func With(ctx context.Context, a *Attempt) context.Context {
	return context.WithValue(ctx, ContextKey, a)
}

// From returns the attempt of a handler's context; nil outside handlers.
func From(ctx context.Context) *Attempt {
	a, _ := ctx.Value(ContextKey).(*Attempt)
	return a
}

// WorkflowID is the text of the workflow's id.
func (a *Attempt) WorkflowID() string {
	id, err := uuid.FromBytes(a.Lease.GetWorkflowId())
	if err != nil {
		return ""
	}
	return id.String()
}

// LeaseRef names the lease under which the attempt runs.
func (a *Attempt) LeaseRef() *heddlev1.LeaseRef {
	return &heddlev1.LeaseRef{
		WorkflowId: a.Lease.GetWorkflowId(),
		Node:       a.Lease.GetNode(),
		Lease:      a.Lease.GetLease(),
		Session:    a.Session,
	}
}

// Logger adds the job's attributes to the logger of the attempt.
func (a *Attempt) Logger() *slog.Logger {
	if l := a.logger.Load(); l != nil {
		return l
	}
	attrs := []any{
		slog.String("workflow", a.WorkflowID()),
		slog.Int("node", int(a.Lease.GetNode())),
		slog.String("kind", a.Lease.GetKind()),
		slog.Int("attempt", int(a.Lease.GetAttempt())),
	}
	if name := a.Lease.GetName(); name != "" {
		attrs = append(attrs, slog.String("name", name))
	}
	l := a.BaseLogger.With(attrs...)
	if a.Backend != nil && !a.NoJobLogs {
		l = newTee(l.Handler(), a)
	}
	a.logger.Store(l)
	return l
}

// TimeLimit is how long the attempt may run: the shorter of its timeout and what is
// left of the deadline over all attempts. over is the cause of its end then, an
// ErrTimeout. Zero: no limit.
func TimeLimit(l *heddlev1.Lease) (limit time.Duration, over error) {
	limit = l.GetOptions().GetTimeout().AsDuration()
	if limit > 0 {
		over = &overrun{what: "timeout", limit: limit}
	}
	if d := l.GetDeadlineIn(); d != nil {
		left := max(d.AsDuration(), time.Nanosecond)
		if limit == 0 || left < limit {
			limit = left
			over = &overrun{what: "deadline", limit: l.GetOptions().GetDeadline().AsDuration()}
		}
	}
	return limit, over
}

package heddle

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/heddle-io/heddle/sdk/internal/round"
)

// flowLogHandler passes the lines of a flow's function to the logger of the current attempt, which changes
// while a resident function waits. It drops them while the function repeats what an earlier round has done.
type flowLogHandler struct {
	round *round.Round
	// derive adds the function's attributes and groups to the handler of an attempt.
	derive func(slog.Handler) slog.Handler
	last   atomic.Pointer[derivedHandler]
}

// derivedHandler is the result of flowLogHandler.derive for the logger of one attempt.
type derivedHandler struct {
	slog.Handler
	from *slog.Logger
}

func (h *flowLogHandler) current() slog.Handler {
	logger := h.round.Logger()
	last := h.last.Load()
	if last == nil || last.from != logger {
		last = &derivedHandler{Handler: h.derive(logger.Handler()), from: logger}
		h.last.Store(last)
	}
	return last.Handler
}

func (h *flowLogHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.round.IsPastReplay() && h.current().Enabled(ctx, level)
}

func (h *flowLogHandler) Handle(ctx context.Context, record slog.Record) error {
	return h.current().Handle(ctx, record)
}

func (h *flowLogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.with(func(base slog.Handler) slog.Handler { return base.WithAttrs(slices.Clone(attrs)) })
}

func (h *flowLogHandler) WithGroup(name string) slog.Handler {
	return h.with(func(base slog.Handler) slog.Handler { return base.WithGroup(name) })
}

// with returns a handler that also applies add. It does so at once, because the values of attributes may change later.
func (h *flowLogHandler) with(add func(slog.Handler) slog.Handler) slog.Handler {
	next := &flowLogHandler{round: h.round, derive: func(base slog.Handler) slog.Handler { return add(h.derive(base)) }}
	next.last.Store(&derivedHandler{from: h.round.Logger(), Handler: add(h.current())})
	return next
}

package main

import (
	"context"
	"io"
	"log/slog"
	"os"
	"strings"
)

// logOutput receives the workers' log.
var logOutput io.Writer = os.Stderr

// workerLog returns a logger for warnings and errors. The mail server rejects, greylists and throttles some emails
// on purpose, so those failures are logged only in verbose mode.
func workerLog(verbose bool) *slog.Logger {
	h := slog.NewTextHandler(logOutput, &slog.HandlerOptions{Level: slog.LevelWarn})
	if verbose {
		return slog.New(h)
	}
	return slog.New(withoutEmails{h})
}

// withoutEmails drops the lines about the mail server's replies.
type withoutEmails struct{ slog.Handler }

func (h withoutEmails) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "error" && strings.Contains(a.Value.String(), "mail server ") {
			return nil
		}
	}
	return h.Handler.Handle(ctx, r)
}

func (h withoutEmails) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withoutEmails{h.Handler.WithAttrs(attrs)}
}

func (h withoutEmails) WithGroup(name string) slog.Handler {
	return withoutEmails{h.Handler.WithGroup(name)}
}

package main

import (
	"context"
	"io"
	"log/slog"
	"os"
)

// logOutput receives the workers' log.
var logOutput io.Writer = os.Stderr

// workerLog returns a logger for warnings and errors. The mail server refuses and puts off
// some mails on purpose, and the progress counts them, so only a verbose log names them.
func workerLog(verbose bool) *slog.Logger {
	h := slog.NewTextHandler(logOutput, &slog.HandlerOptions{Level: slog.LevelWarn})
	if verbose {
		return slog.New(h)
	}
	return slog.New(withoutMails{h})
}

// withoutMails drops the lines about failed attempts to send a mail, except for panics.
type withoutMails struct{ slog.Handler }

func (h withoutMails) Handle(ctx context.Context, r slog.Record) error {
	var mail, failed, panicked bool
	for a := range r.Attrs {
		switch a.Key {
		case "kind":
			mail = a.Value.String() == sendKind.Name()
		case "error":
			failed = true
		case "stack":
			panicked = true
		}
	}
	if mail && failed && !panicked {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h withoutMails) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withoutMails{h.Handler.WithAttrs(attrs)}
}

func (h withoutMails) WithGroup(name string) slog.Handler {
	return withoutMails{h.Handler.WithGroup(name)}
}

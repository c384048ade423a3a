package readyworker

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/internal/ownrun"
	heddle "github.com/heddle-io/heddle/sdk"
)

// An error may repeat the arguments of its job, and so may the server or the program that it quotes, in any encoding.
// So if the engine hides payloads, nothing is filtered out of an error. It is replaced by a summary, which is put together
// from codes and fixed words. The error itself goes to the job's log, which is hidden like a payload.

// summarized lets a handler fail with summaries if the engine hides payloads.
func summarized[R any](run func(context.Context, json.RawMessage) (R, error)) func(context.Context, json.RawMessage) (R, error) {
	return func(ctx context.Context, args json.RawMessage) (R, error) {
		result, err := run(ctx, args)
		if err == nil || !hidesPayloads(ctx) {
			return result, err
		}
		ownrun.From(ctx).RecordLogLine(time.Now(), slog.LevelWarn, []byte(err.Error()))
		summary := summaryOf(err)
		if cause := context.Cause(ctx); cause != nil && errors.Is(err, cause) {
			summary = cause.Error() + ": " + summary
		}
		return result, hiddenError{summary + "; the log of the job has the details", err}
	}
}

func hidesPayloads(ctx context.Context) bool {
	job := ownrun.From(ctx)
	return job != nil && job.HidesPayloads()
}

// printable returns what the worker's own output may say of an error: text, or the summary.
func printable(ctx context.Context, text string, err error) string {
	if hidesPayloads(ctx) {
		return summaryOf(err)
	}
	return text
}

// logNote logs what the check of a file has noted, which may quote its rows.
func logNote(ctx context.Context, note string) {
	if hidesPayloads(ctx) {
		ownrun.From(ctx).RecordLogLine(time.Now(), slog.LevelInfo, []byte("read a file: "+note))
		return
	}
	heddle.Logger(ctx).Info("read a file", "note", note)
}

// summaryError is an error that brings its own summary.
type summaryError struct {
	error
	summary string
}

func (e summaryError) Unwrap() error { return e.error }

// summaryOf says what sort of error err is, without any part of a payload.
func summaryOf(err error) string {
	if e, ok := errors.AsType[summaryError](err); ok {
		return e.summary
	}
	if h, ok := errors.AsType[*hold](err); ok {
		return h.textWith(h.summary)
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "the program has ended with " + exit.Error()
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	back, fromMailServer := errors.AsType[*setback](err)
	switch {
	case errors.As(err, new(*net.DNSError)):
		return "the name of the server cannot be resolved"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "the certificate of the server is not valid"
	case fromMailServer:
		return summaryOfReply(back.Error())
	}
	return "the attempt has failed"
}

var (
	replyCodes = regexp.MustCompile(`^\d{3}( [45]\.\d{1,3}\.\d{1,3})?\b`)
	// errorName matches a body that only names an error, such as Slack's channel_not_found.
	errorName = regexp.MustCompile(`^[a-z]{1,12}(_[a-z]{1,12}){1,3}$`)
)

// summaryOfReply keeps only the codes of a mail server's reply.
func summaryOfReply(reply string) string {
	if codes := replyCodes.FindString(reply); codes != "" {
		return "the mail server answered " + codes
	}
	return "the exchange with the mail server has failed"
}

// summaryOfResponse keeps the status of a response, and a body that names an error and does not come from the request.
func (r request) summaryOfResponse(res response) string {
	summary := strings.TrimSpace(fmt.Sprintf("the server returned %d %s", res.Status, http.StatusText(res.Status)))
	name := strings.TrimSpace(res.Body)
	if errorName.MatchString(name) && !strings.Contains(strings.ToLower(fmt.Sprint(r.URL, r.Headers, r.Body, string(r.JSON))), name) {
		summary += ": " + name
	}
	return summary
}

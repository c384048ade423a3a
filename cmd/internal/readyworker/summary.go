package readyworker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/program/workerhook"
	heddle "github.com/heddle-io/heddle/sdk"
)

// summarized lets a handler fail with summaries if the engine hides payloads. The error itself goes to the job's log,
// which is hidden like a payload.
func summarized[R any](run func(context.Context, json.RawMessage) (R, error)) func(context.Context, json.RawMessage) (R, error) {
	return func(ctx context.Context, args json.RawMessage) (R, error) {
		result, err := run(ctx, args)
		if err == nil || errors.As(err, new(skippedRow)) || !workerhook.HidesPayloads(ctx) {
			return result, err
		}
		workerhook.From(ctx).RecordLogLine(time.Now(), slog.LevelWarn, []byte(err.Error()))
		summary := summaryOf(err)
		if cause := context.Cause(ctx); cause != nil && errors.Is(err, cause) {
			summary = cause.Error() + ": " + summary
		}
		return result, hiddenError{summary + "; see the job's log for details", err}
	}
}

// logNote logs what the check of a file has noted, which may quote its rows.
func logNote(ctx context.Context, note string) {
	if workerhook.HidesPayloads(ctx) {
		workerhook.From(ctx).RecordLogLine(time.Now(), slog.LevelInfo, []byte("read a file: "+note))
		return
	}
	heddle.Logger(ctx).Info("read a file", "note", note)
}

// summaryOf says what sort of error err is, without any part of a payload.
func summaryOf(err error) string {
	otherwise := "the attempt failed"
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		otherwise = "the program ended with " + exit.Error()
	}
	return cmp.Or(workerhook.Summary(err), otherwise)
}

// errorName matches a body that only names an error, such as Slack's channel_not_found.
var errorName = regexp.MustCompile(`^[a-z]{1,12}(_[a-z]{1,12}){1,3}$`)

// summaryOfResponse keeps the status of a response, and a body that names an error and does not come from the request.
func (r request) summaryOfResponse(res response) string {
	summary := strings.TrimSpace(fmt.Sprintf("the server returned %d %s", res.Status, http.StatusText(res.Status)))
	name := strings.TrimSpace(res.Body)
	if errorName.MatchString(name) && !strings.Contains(strings.ToLower(fmt.Sprint(r.URL, r.Headers, r.Body, string(r.JSON))), name) {
		summary += ": " + name
	}
	return summary
}

package main

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func decimal[N int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// atLeast formats a count, with a plus if it was cut short.
func atLeast(n int64, more bool) string {
	if more {
		return english.Number(n) + "+"
	}
	return english.Number(n)
}

// countUnlessZero returns a text such as "3 unread". It is empty for zero.
func countUnlessZero[N int32 | int64](n N, what string) string {
	if n == 0 {
		return ""
	}
	return english.Number(n) + " " + what
}

// countsText returns a total with the number in each state, such as "5: 1 failed, 4 succeeded".
func countsText(c *heddlev1.Counts) string {
	var parts []string
	for _, s := range []struct {
		n    int64
		name string
	}{
		{c.GetFailed(), "failed"}, {c.GetRunning(), "running"}, {c.GetAvailable(), "available"}, {c.GetRetryable(), "retryable"},
		{c.GetScheduled() + c.GetBlocked(), waitingWord}, {c.GetSucceeded(), "succeeded"}, {c.GetCancelled(), "cancelled"}, {c.GetSkipped(), "skipped"},
	} {
		if s.n > 0 {
			parts = append(parts, english.Number(s.n)+" "+s.name)
		}
	}
	if len(parts) == 0 {
		return english.Number(c.GetTotal())
	}
	return english.Number(c.GetTotal()) + ": " + strings.Join(parts, ", ")
}

func yesOrEmpty(b bool) string {
	if b {
		return "yes"
	}
	return ""
}

// payloadText returns arguments or a result as JSON or, if they are not JSON, their size.
func payloadText(text string, raw []byte) string {
	switch {
	case text != "" || len(raw) == 0:
		return text
	case json.Valid(raw) && utf8.Valid(raw):
		return string(raw)
	}
	return fmt.Sprintf("%d bytes that are not JSON", len(raw))
}

// jsonOrSize shows JSON or, if that is left out, its size.
func jsonOrSize(json string, size int32) string {
	if json == "" && size > 0 {
		return fmt.Sprintf("%d bytes", size)
	}
	return json
}

// authorAndNote says who has done something, and why.
func authorAndNote(author, note string) string {
	if note != "" {
		return author + ": " + note
	}
	return author
}

// utcText formats a time for programs. It is empty if t is nil.
func utcText(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Format(time.RFC3339)
}

// timeText returns a time, and how long ago it was. It is empty if t is nil.
func (p *program) timeText(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return when.Show(t.AsTime(), p.now) + ", " + when.Ago(t.AsTime(), p.now)
}

// agoText returns a text such as "3h ago". It is empty if t is nil.
func (p *program) agoText(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	if t.AsTime().After(p.now) { // it has happened while the command was running
		return when.Ago(p.now, p.now)
	}
	return when.Ago(t.AsTime(), p.now)
}

// ageText returns the time since t, such as "3h". It is empty if t is nil.
func (p *program) ageText(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return when.Span(max(p.now.Sub(t.AsTime()), 0))
}

// preciseSpan formats a duration, in milliseconds if it is under a second. It is empty for nil.
func preciseSpan(d *durationpb.Duration) string {
	if d == nil {
		return ""
	} else if d.GetSeconds() == 0 {
		return decimal(d.AsDuration().Milliseconds()) + " ms"
	}
	return when.Span(d.AsDuration())
}

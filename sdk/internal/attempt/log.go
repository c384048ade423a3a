package attempt

import (
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/heddle-io/heddle/internal/bounds"
)

// tee is the handler of a job's logger. It prints as the logger of whoever runs the attempt
// does, and passes on each line that this one prints.
type tee struct {
	next   slog.Handler
	of     *Attempt
	groups []string // that are open
	attrs  []byte   // given by With, as they are written
}

// newTee returns the logger of an attempt. Logger and handler lie side by side: among thousands
// of jobs, each place in memory that a line touches is a cache miss.
func newTee(next slog.Handler, of *Attempt) *slog.Logger {
	both := &struct {
		logger slog.Logger
		tee    tee
	}{tee: tee{next: next, of: of}}
	both.logger = *slog.New(&both.tee)
	return &both.logger
}

// texts lends the memory in which lines are written.
var texts = sync.Pool{New: func() any { return new([]byte) }}

// Enabled implements slog.Handler.
func (t *tee) Enabled(ctx context.Context, level slog.Level) bool { return t.next.Enabled(ctx, level) }

// Handle implements slog.Handler. Its frame is small, because the stacks of handlers that log
// from time to time grow with each line: what they need beyond 4 KiB costs twice.
func (t *tee) Handle(ctx context.Context, r slog.Record) error {
	t.pass(&r)
	return t.next.Handle(ctx, r)
}

// pass writes a line, and passes it on.
func (t *tee) pass(r *slog.Record) {
	at := r.Time
	if at.IsZero() {
		at = time.Now()
	}
	room := texts.Get().(*[]byte)
	defer texts.Put(room)
	text := append(append((*room)[:0], r.Message...), t.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		text = t.appendAttr(text, t.groups, a)
		return len(text) <= bounds.LogBytes // the rest is cut anyway
	})
	t.of.Backend.RecordLogLine(at, r.Level, text)
	if cap(text) <= 2*bounds.LogBytes {
		*room = text
	}
}

// WithAttrs implements slog.Handler.
func (t *tee) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *t
	with.next, with.attrs = t.next.WithAttrs(attrs), slices.Clip(t.attrs)
	for _, a := range attrs {
		with.attrs = t.appendAttr(with.attrs, t.groups, a)
	}
	return &with
}

// WithGroup implements slog.Handler.
func (t *tee) WithGroup(name string) slog.Handler {
	if name == "" {
		return t
	}
	with := *t
	with.next, with.groups = t.next.WithGroup(name), append(slices.Clip(t.groups), name)
	return &with
}

// appendAttr writes an attribute as slog.TextHandler does, behind a space.
func (t *tee) appendAttr(text []byte, groups []string, a slog.Attr) []byte {
	v, kind := a.Value, a.Value.Kind()
	if kind == slog.KindLogValuer { // Resolve takes time even if it has nothing to do
		v = v.Resolve()
		kind = v.Kind()
	}
	if replace := t.of.ReplaceLogAttr; replace != nil && kind != slog.KindGroup {
		a = replace(groups, slog.Attr{Key: a.Key, Value: v})
		v = a.Value.Resolve()
		kind = v.Kind()
	}
	if a.Key == "" && v.Equal(slog.Value{}) {
		return text
	}
	if kind == slog.KindGroup {
		if a.Key != "" {
			groups = append(slices.Clip(groups), a.Key)
		}
		for _, a := range v.Group() {
			text = t.appendAttr(text, groups, a)
		}
		return text
	}
	text = append(text, ' ')
	for _, group := range groups {
		text = append(append(text, group...), '.')
	}
	text = append(append(text, a.Key...), '=')
	var value string
	switch kind {
	case slog.KindInt64:
		return strconv.AppendInt(text, v.Int64(), 10)
	case slog.KindTime:
		return v.Time().AppendFormat(text, time.RFC3339Nano)
	case slog.KindAny:
		value = anyText(v.Any())
	default:
		value = v.String()
	}
	if value == "" || odd(value) {
		return strconv.AppendQuote(text, value)
	}
	return append(text, value...)
}

// anyText returns a value as text. A type that hides a secret often does so when it is
// marshalled.
func anyText(v any) string {
	if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer && p.IsNil() {
		return "<nil>"
	}
	switch x := v.(type) {
	case encoding.TextMarshaler:
		return marshalled(x.MarshalText)
	case error:
		return fmt.Sprintf("%+v", x)
	case json.Marshaler:
		return marshalled(x.MarshalJSON)
	case []byte:
		return string(x)
	default:
		return fmt.Sprintf("%+v", x)
	}
}

// marshalled calls a method of the user, which may fail or panic.
func marshalled(marshal func() ([]byte, error)) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprint("!PANIC: ", r)
		}
	}()
	b, err := marshal()
	if err != nil {
		return fmt.Sprint("!ERROR:", err)
	}
	return string(b)
}

// odd reports whether a value has something that makes slog.TextHandler quote it.
func odd(value string) bool {
	for i := range len(value) {
		switch c := value[i]; {
		case c >= utf8.RuneSelf:
			return strings.ContainsFunc(value[i:], func(r rune) bool { return r == '"' || r == '=' || unicode.IsSpace(r) || !unicode.IsPrint(r) })
		case c <= ' ' || c == '"' || c == '=' || c == 0x7f:
			return true
		}
	}
	return false
}

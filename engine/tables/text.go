package tables

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/model"
)

// MaxName is the longest name, in bytes.
const MaxName = 200

// CheckText refuses what PostgreSQL cannot store as text, and what is too long.
func CheckText(field, text string, most int) error {
	switch {
	case len(text) > most:
		return Invalid("%s has %d bytes, the limit is %d", field, len(text), most)
	case !utf8.ValidString(text):
		return Invalid("%s %q is not valid UTF-8", field, text)
	case strings.IndexByte(text, 0) >= 0:
		return Invalid("%s %q holds a zero byte", field, text)
	}
	return nil
}

// Invalid refuses what somebody has sent.
func Invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", model.ErrInvalid, fmt.Sprintf(format, args...))
}

// AppendNote is the note of an append in the audit. Its node is the first one.
const AppendNote = "%d nodes"

// Timestamp is a time as a parameter of a statement.
func Timestamp(t time.Time) pgtype.Timestamptz {
	return pgtype.Timestamptz{Time: t, Valid: true}
}

// StatsFine is how long statistics are kept by the minute. Older ones are by the
// hour.
const StatsFine = 48 * time.Hour

// LaidOut is the number of nodes that stored cards cover. los are the first numbers
// of their ranges; the last one is open.
func LaidOut(los []int32) int32 { return los[len(los)-1] - 1 }

// PostgresEpoch is the year 2000, from which Postgres counts, in microseconds since
// the Unix epoch.
const PostgresEpoch = 946_684_800_000_000

// Stamp is a time in a message; nil for NULL.
func Stamp(t pgtype.Timestamptz) *timestamppb.Timestamp {
	if !t.Valid {
		return nil
	}
	if t.InfinityModifier == pgtype.Infinity {
		return At(lastTime)
	}
	return At(t.Time)
}

// lastTime is the latest that a message can name. The earliest is the zero time.
var lastTime = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

// At is a stored time in a message. One outside the years 1 to 9999 becomes the nearest one
// inside: otherwise the whole answer could not be written as JSON.
func At(t time.Time) *timestamppb.Timestamp {
	switch {
	case t.Unix() > lastTime.Unix():
		t = lastTime
	case t.Before(time.Time{}):
		t = time.Time{}
	}
	return timestamppb.New(t)
}

// CheckTime refuses what is no time; nil is none.
func CheckTime(field string, at *timestamppb.Timestamp) error {
	if at == nil {
		return nil
	}
	if err := at.CheckValid(); err != nil {
		return Invalid("%s: %v", field, err)
	}
	return nil
}

// LazyNodes is the size up to which a graph is laid out only when somebody looks at it. The cards of a small
// graph are most of what it writes, and for most such graphs nobody ever does.
const LazyNodes = 50

// ActionForceCancel is the action in the audit for a cancel with force.
const ActionForceCancel = "force cancel"

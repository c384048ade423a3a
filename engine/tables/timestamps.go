package tables

import (
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// TimeParam converts a time into a parameter of a statement.
func TimeParam(t time.Time) pgtype.Timestamptz {
	return pgtype.Timestamptz{Time: t, Valid: true}
}

// PostgresEpoch is the start of the year 2000, from which Postgres counts, in microseconds since
// the Unix epoch.
const PostgresEpoch = 946_684_800_000_000

// ProtoTimeOfColumn converts the value of a column into a time for the API, within the years 1 to 9999. It returns nil for NULL.
func ProtoTimeOfColumn(t pgtype.Timestamptz) *timestamppb.Timestamp {
	if !t.Valid {
		return nil
	}
	if t.InfinityModifier == pgtype.Infinity {
		return ProtoTime(latestProtoTime)
	}
	return ProtoTime(t.Time)
}

// latestProtoTime is the latest time that a protobuf Timestamp may have. The earliest is the zero time.Time.
var latestProtoTime = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

// ProtoTime converts a stored time into a time for the API. A time outside the years 1 to 9999 becomes the nearest one
// inside them. Otherwise the whole response could not be written as JSON.
func ProtoTime(t time.Time) *timestamppb.Timestamp {
	switch {
	case t.Unix() > latestProtoTime.Unix():
		t = latestProtoTime
	case t.Before(time.Time{}):
		t = time.Time{}
	}
	return timestamppb.New(t)
}

// CheckTime returns model.ErrInvalid if a time of a request is out of range. It accepts nil, which means that none is set.
func CheckTime(field string, at *timestamppb.Timestamp) error {
	if at == nil {
		return nil
	}
	if err := at.CheckValid(); err != nil {
		return Invalid("%s: %v", field, err)
	}
	return nil
}

package flows

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// StuckOf returns what a row says of a stuck flow, or nil if the flow is not stuck.
func StuckOf(r *db.FlowTroublesRow) *flow.Stuck {
	if !r.StuckAt.Valid {
		return nil
	}
	line, _, _ := strings.Cut(r.Error, "\n") // without the stack of a panic
	s := &flow.Stuck{
		Error: line, Codes: errtext.StoredCodes(r.ErrorCodes, line), Owed: r.Undos, Registered: r.UndosAtFailure, Waived: r.Waived,
		Stopping: r.Flags&tables.FlagStopping != 0, Overdue: r.Flags&tables.FlagOverdue != 0,
	}
	notes := &heddlev1.CallNotes{}
	if err := proto.Unmarshal(r.Undoing, notes); err == nil && notes.GetUndoing() != nil {
		s.Undoing, s.Owed = true, notes.GetUndoing().GetFunctions()
	}
	return s
}

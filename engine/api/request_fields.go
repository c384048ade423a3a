package api

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Bounds of what one answer holds.
const (
	maxPageSize     = 500
	defaultPageSize = 50
	maxCards        = 2000
	defaultCards    = 400
	maxFilterStates = 16
)

// checkPageSize checks the size of a page and gives the default for 0.
func checkPageSize(size int32) (int32, error) {
	if size == 0 {
		return defaultPageSize, nil
	}
	return size, wire.Between("page_size", size, 1, maxPageSize)
}

// checkStates checks a filter of states.
func checkStates(states []heddlev1.State) error {
	if len(states) > maxFilterStates {
		return wire.Invalid("states", "%d states are over the limit of %d", len(states), maxFilterStates)
	}
	for _, s := range states {
		if _, known := heddlev1.State_name[int32(s)]; !known || s == heddlev1.State_STATE_UNSPECIFIED {
			return wire.Invalid("states", "%d is not a state", int32(s))
		}
	}
	return nil
}

// durationOrDefault gives how long a call may take; unset: usual.
func durationOrDefault(field string, d *durationpb.Duration, usual, most time.Duration) (time.Duration, error) {
	v, err := wire.Duration(field, d, most)
	if v == 0 {
		v = usual
	}
	return v, err
}

// withAuditNote has the note of a command go with its caller, down to the audit.
func withAuditNote(ctx context.Context, m interface{ GetNote() string }) (context.Context, error) {
	return access.WithNote(ctx, m.GetNote()), wire.Note("note", m.GetNote())
}

package cluster

import (
	"context"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

const (
	stateSucceeded = heddlev1.State_STATE_SUCCEEDED
	stateFailed    = heddlev1.State_STATE_FAILED
	stateCancelled = heddlev1.State_STATE_CANCELLED
	stateSkipped   = heddlev1.State_STATE_SKIPPED

	onFailed = heddlev1.Outcome_OUTCOME_FAILED

	statusDone  = heddlev1.ReportStatus_REPORT_STATUS_DONE
	statusStale = heddlev1.ReportStatus_REPORT_STATUS_STALE
)

func ok(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }

package main

import (
	"fmt"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// batchStateText returns the state of a batch, and what its counts do not show about the cause.
func batchStateText(b *heddlev1.Batch) string {
	text := shownState(b.GetState())
	if b.GetFailedFast() && b.GetStopped() > 0 {
		text += ", stopped early"
	}
	if b.GetReplaced() > 0 {
		text += fmt.Sprintf(", %d replaced", b.GetReplaced())
	}
	if b.GetFailedProducers() > 0 && b.GetState() != heddlev1.State_STATE_CANCELLED {
		text += ", a producer did not succeed"
	}
	return text
}

func producersText(b *heddlev1.Batch) string {
	switch {
	case b.GetProducers() == 0:
		return ""
	case b.GetFailedProducers() == 0:
		return decimal(b.GetProducers())
	}
	return fmt.Sprintf("%d; %d failed or cancelled, which fails the batch regardless of its failure tolerance", b.GetProducers(), b.GetFailedProducers())
}

func concurrencyText(b *heddlev1.Batch) string {
	switch {
	case b.GetConcurrency() == 0:
		return ""
	case b.GetWaitingForPlace() == 0:
		return fmt.Sprintf("%d at a time", b.GetConcurrency())
	}
	return fmt.Sprintf("%d at a time; %d waiting to start", b.GetConcurrency(), b.GetWaitingForPlace())
}

func failFastText(b *heddlev1.Batch) string {
	if !b.GetFailedFast() || b.GetStopped() == 0 {
		return yesOrEmpty(b.GetFailFast())
	}
	return fmt.Sprintf("stopped %d of the batch's members; they continue when the failures are retried or dismissed (marked as succeeded)", b.GetStopped())
}

// batchDelays returns the reasons within a running batch why some of its jobs have not started.
func batchDelays(b *heddlev1.Batch) (reasons []*heddlev1.Reason) {
	if b.GetState() != heddlev1.State_STATE_RUNNING {
		return nil
	}
	if b.GetConcurrency() > 0 && b.GetWaitingForPlace() > 0 {
		reasons = append(reasons, &heddlev1.Reason{Code: "concurrency", Text: concurrencyText(b), Nodes: []int32{b.GetNode()}})
	}
	if b.GetIncoming() > 0 {
		reasons = append(reasons, &heddlev1.Reason{Code: "incoming", Text: countUnlessZero(b.GetIncoming(), "more being added"), Nodes: []int32{b.GetNode()}})
	}
	return reasons
}

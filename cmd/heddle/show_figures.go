package main

import (
	"cmp"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Tables show the figures of the current execution, if the engine provides them. CSV keeps the counts of all stored jobs.

func currentJobs(w *heddlev1.Workflow) *heddlev1.Counts {
	return cmp.Or(w.GetCurrent().GetJobs(), w.GetJobs())
}

func itemsOf(b *heddlev1.Batch) *heddlev1.Counts { return cmp.Or(b.GetItems(), b.GetMembers()) }

// durationText says how long a finished run took. The run may be nil.
func durationText(w *heddlev1.Workflow) string {
	if w.GetCurrent().GetDuration() == nil {
		return ""
	}
	return when.Span(w.GetCurrent().GetDuration().AsDuration())
}

// lastRepairText says when and how a run was last repaired. The run may be nil.
func (p *program) lastRepairText(w *heddlev1.Workflow) string {
	repair := w.GetLastRepair()
	if repair == nil {
		return ""
	}
	text := p.timeText(repair.GetAt()) + ", " + repair.GetWhat()
	if repair.GetAuthor() != "" {
		text += " by " + repair.GetAuthor()
	}
	return text
}

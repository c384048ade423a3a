package heddle

// Mark is the compensation status of a failed or cancelled flow: it records whether the undo functions reverted the
// flow's work. It is empty if the flow had nothing to undo.
type Mark string

// The compensation statuses. The admin page lists every status except MarkUndone as a problem, until a retry completes
// the compensation or someone dismisses the mark. A retry that discards the flow's stored calls does not clear the
// problem, even if the flow then succeeds.
//
// For a flow without undo functions, MarkUnsure is listed as a problem only if the uncertainty concerns the last work
// that the flow did.
const (
	// MarkUndone means that every undo function has returned nil.
	MarkUndone Mark = "undone"
	// MarkUndoFailed means that an undo function has returned an error.
	MarkUndoFailed Mark = "undo failed"
	// MarkUndoSkipped means that undo functions did not run, because the flow was force-cancelled or someone chose to
	// skip them.
	MarkUndoSkipped Mark = "undo skipped"
	// MarkUnsure means that the flow ran its undo functions, but Heddle cannot confirm that they reverted all of its
	// work.
	MarkUnsure Mark = "unsure"
)

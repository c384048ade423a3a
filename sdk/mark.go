package heddle

// Mark says what became of the work of a flow that has ended without success. It is empty if the flow had
// nothing to undo.
type Mark string

// The marks. All but MarkUndone are a problem on the admin page, until a retry has finished the undoing or
// somebody dismisses the mark. Of a flow without undo functions, MarkUnsure is one only if the doubt is about its last work.
// A retry that makes the flow forget calls leaves them a problem, even if it succeeds.
const (
	// MarkUndone: every undo function has returned nil.
	MarkUndone Mark = "undone"
	// MarkUndoFailed: an undo function has returned an error.
	MarkUndoFailed Mark = "undo failed"
	// MarkUndoSkipped: the flow was forced while it had undo functions, or somebody has waived some of them.
	MarkUndoSkipped Mark = "undo skipped"
	// MarkUnsure: the flow has run the undo functions that it has, but Heddle cannot know that they cover its work.
	MarkUnsure Mark = "unsure"
)

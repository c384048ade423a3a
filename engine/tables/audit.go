package tables

// AppendNoteFormat is the format of the note that an append leaves in the audit. It takes the number of added nodes. The entry
// names the first of them as its node.
const AppendNoteFormat = "%d nodes"

// ActionForceCancel is the action in the audit for a cancel with force.
const ActionForceCancel = "force cancel"

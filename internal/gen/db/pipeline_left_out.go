package db

// The statements about jobs that are left out, which travel in pipelines.
const (
	RememberLeftOutSQL = rememberLeftOut
	NoteLeftOutSQL     = noteLeftOut
)

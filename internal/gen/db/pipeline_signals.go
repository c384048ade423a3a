package db

// The statements about signals that travel in pipelines.
const (
	DropSignalsSQL   = dropSignals
	DropUsedLinksSQL = dropUsedLinks
	DropLinksSQL     = dropLinks
)

package db

// The statements about the tags of flows, which travel in pipelines.
const (
	ReplaceTagsSQL = replaceTags
)

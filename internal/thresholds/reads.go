package thresholds

// Reads has the thresholds above which an answer about a run, such as a plan, is incomplete.
type Reads struct{}

var defaultReads = Reads{}

package thresholds

// Problems has the thresholds of the search for problems, and of notifications.
type Problems struct{}

var defaultProblems = Problems{}

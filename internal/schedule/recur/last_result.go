package recur

// IsLastResultAmbiguous reports whether a job cannot tell which of so many fitting jobs of an earlier run it means. The first
// job of a run means the first one, so that a job or flow may start others of its own kind.
func IsLastResultAmbiguous(askingNode, firstFittingNode int32, fitting int) bool {
	return fitting > 1 && (askingNode != 1 || firstFittingNode != 1)
}

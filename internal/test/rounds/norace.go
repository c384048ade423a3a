//go:build !race

package rounds

// Race is true if the race detector is on.
const Race = false

package attempt

import "github.com/heddle-io/heddle/internal/payload/noresult"

// DefaultMaxResultBytes is the largest result that an engine accepts, unless it was started
// with another limit. The worker leaves the check to the engine. sdktest and previews use this number.
const DefaultMaxResultBytes = 1 << 20

// LostResult returns a stand-in for a result that cannot be stored, which says why.
func LostResult(why string) []byte { return noresult.Marker(why) }

// WhyLost reports whether a result is such a stand-in, and returns the reason in it.
func WhyLost(result []byte) (why string, lost bool) { return noresult.Why(result) }

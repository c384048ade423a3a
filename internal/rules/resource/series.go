package resource

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// Series begins the reserved name of a series. All jobs of the series use that name as a resource, so closing it pauses
// the series. Those without a key also have it as their key, so that they take turns with other work.
const Series = "heddle.series/"

// maxSeriesName is the longest name that stands in a reserved name as it is.
const maxSeriesName = 48

// OfSeries returns the reserved name of a series. Stored jobs have it, so no release may change how it is made.
func OfSeries(name string) string {
	if len(name) > maxSeriesName || misnamed(name) != "" {
		sum := sha256.Sum256([]byte(name))
		return fmt.Sprintf("%s%x", Series, sum[:12])
	}
	return Series + name
}

// IsOfSeries reports whether a key or a resource has the form of a reserved name.
func IsOfSeries(name string) bool {
	return strings.HasPrefix(name, Series) && len(name) <= len(Series)+maxSeriesName
}

// reservedLength returns the length of the reserved part at the beginning of a resource's name, or 0.
func reservedLength(name string) int {
	if rest := strings.TrimPrefix(name, Key); IsOfSeries(rest) {
		return len(name) - len(rest) + len(Series)
	}
	return 0
}

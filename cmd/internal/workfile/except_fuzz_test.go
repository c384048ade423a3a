package workfile

import (
	"strings"
	"testing"
)

// Whatever is appended to a suppression list, its first entry still counts, or the list is refused.
func FuzzSuppressionList(f *testing.F) {
	for _, appended := range []string{"", "Bo,bo@example.com\n", "# cy@example.com\n42\n", "\"unclosed", "a\x00@\x00b\x00"} {
		f.Add(appended)
	}
	f.Fuzz(func(t *testing.T, appended string) {
		if got := readExcept(t, customers, "email", "email\nann@example.com\n"+appended); strings.HasPrefix(got, "Ann") {
			t.Errorf("after appending %q: %s", appended, got)
		}
	})
}

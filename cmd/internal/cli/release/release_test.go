package release

import (
	"runtime/debug"
	"testing"
)

func TestVersionOf(t *testing.T) {
	settings := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"}}
	for want, info := range map[string]debug.BuildInfo{
		"v0.3.1":                      {Main: debug.Module{Version: "v0.3.1"}, Settings: settings},
		"devel-0123456789ab-modified": {Main: debug.Module{Version: "(devel)"}, Settings: settings},
		"devel":                       {},
	} {
		if got := versionOf(&info); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

package manual

import (
	"slices"
	"testing"
)

func TestCampaignGuideWorks(t *testing.T) {
	t.Parallel()
	runTests(t, slices.Concat(granted(t, "campaigns.md"), blocks(t, "campaigns.md"), []string{
		"//line testdata/campaigns_test.go:1\n" + read(t, testdata+"campaigns_test.go"),
	}))
}

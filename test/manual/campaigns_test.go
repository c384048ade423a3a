package manual

import (
	"slices"
	"testing"
)

func TestCampaignGuideWorks(t *testing.T) {
	t.Parallel()
	withoutImports := blocks(t, "campaigns.md")[1:]
	runTests(t, slices.Concat(granted(t, "campaigns.md"), withoutImports, blocks(t, "campaign-reference.md"), []string{
		"//line testdata/campaigns_test.go:1\n" + read(t, testdata+"campaigns_test.go"),
	}))
}

package sdk

import (
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

func TestLimitOnAFlowsKindIsAcceptedWithAWarning(t *testing.T) {
	p := open(t)
	limits := []heddle.Limit{
		{Match: "kind/flow:table", Running: 2},
		{Match: "kind/flow:other", Running: heddle.Unlimited},
		{Match: "kind/table", Running: 2},
	}
	for _, l := range limits {
		if err := p.c.PutLimit(p.ctx, l); err != nil {
			t.Fatal(err)
		}
	}
	if stored := must(p.c.Limits(p.ctx)); len(stored) != len(limits) {
		t.Errorf("stored: %+v", stored)
	}
	if warnings := p.log.with("Concurrency", "MapN"); len(warnings) != 1 || len(p.log.with("level=WARN", "match=kind/flow:table")) != 1 {
		t.Errorf("want one warning, about kind/flow:table; got %q", warnings)
	}
}

package cron

import (
	"strings"
	"testing"
)

func TestOtherDialectsAreNotMisreadInSilence(t *testing.T) {
	for want, expressions := range map[string][]string{
		"end with a year": {"0 10 * * ? *", "0 8 1 * ? *", "0/15 * * * ? *", "0 18 ? * 2-6 *"},
		"1 is Monday":     {"0 15 10 ? * 6L", "0 0 12 ? * 2-6", "0 15 10 ? * 6#3", "0 0 12 ? * mon,4", "0 18 ? * 2-6"},
		"refused":         {"0 18 ? * MON-FRI *", "0 10 * * ? 2030", "0 15 10 * * ? 2030", "cron(0 10 * * ? *)", "0 0 12 ? * L", "H 2 * * *"},
		"no doubt":        {"0 0 12 * * ?", "0 15 10 ? * MON-FRI", "0 15 10 ? * fri#3", "0 15 10 L * ?", "0 0 12 ? * */2", "0 9 * * 1-5", "0 10 * * ?"},
	} {
		for _, expr := range expressions {
			got := Warning(expr)
			if _, err := Parse(expr); err != nil {
				got = "refused"
			} else if got == "" {
				got = "no doubt"
			}
			if !strings.Contains(got, want) {
				t.Errorf("%q: %s, want %q", expr, got, want)
			}
		}
	}
}

package main

import (
	"strings"
	"testing"
)

func TestExpand(t *testing.T) {
	values, err := readConstants("../..")
	if err != nil {
		t.Fatal(err)
	}
	for sql, want := range map[string]string{
		"j.flags & (FlagStopping() | FlagCancelled()) = FlagStopping()": "j.flags & (16384 | 32) = 16384",
		"coalesce(j.flags, 0) & FlagFlow() <> 0 AND j.node = 1":         "coalesce(j.flags, 0) & 4096 <> 0 AND j.node = 1",
		"flags | FlagCutOff()":                                    "flags | (1 << 31)",
		"NOT HasFlagCutOff(j.flags)":                              "NOT j.flags < 0",
		"state + 0 = StateEnded() AND outcome = OutcomeSkipped()": "state + 0 = 2 AND outcome = 8",
		"outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0":   "outcome & 6 <> 0",
		"mark = MarkUndoSkipped() OR fate = FateMissed()":         "mark = 3 OR fate = 5",
	} {
		if got, err := expand(sql, values); got != want || err != nil {
			t.Errorf("expand(%q) = %q, %v; want %q", sql, got, err, want)
		}
	}
	for sql, want := range map[string]string{
		"j.flags & 4096 <> 0":                         "by number",
		"coalesce(j.flags, 0) & ~128":                 "by number",
		"flags & (FlagFlow() | 32) = 0":               "by number",
		"flags & (FlagFlow() | FlagCancelled()) = 32": "by number",
		"f.flags < 0":                                 "by number",
		"flags & FlagFlwo() = 0":                      "FlagFlwo is not a known constant",
		"w.state + 0 <> 2":                            "by number",
		"coalesce(outcome, OutcomeNone()) != 2":       "by number",
		"r.job_outcome = 4":                           "by number",
		"fate IN (FateStarted(), 4)":                  "by number",
		"0::int2 AS outcome":                          "by number",
	} {
		if _, err := expand(sql, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("expand(%q) returned the error %v, want one with %q", sql, err, want)
		}
	}
}

package main

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestStatusTellsWhatHasStopped(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	p := program{out: output.Screen{Writer: &out}, stderr: &out, now: now}
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now.Add(-d)) }
	err := p.showProblems(&heddlev1.Overview{Problems: []*heddlev1.Problem{
		{Subject: "pay", Title: "pay fails", Cause: "expired", Count: &heddlev1.Count{N: 9}, Failures: &heddlev1.FailureGroup{Retrying: 7}, First: ago(time.Minute), Ongoing: true},
		{Subject: "mail", Title: "mail fails", Cause: "busy", Count: &heddlev1.Count{N: 2000}, First: ago(3 * time.Hour), Last: ago(2 * time.Hour)},
	}})
	const want = "WHAT IS WRONG COUNT SINCE CAUSE pay fails 9 (7 retrying) 1 m ago expired FAILED EARLIER JOBS LAST CAUSE mail 2,000 2 h ago busy"
	if got := strings.Join(strings.Fields(out.String()), " "); err != nil || got != want {
		t.Errorf("%v:\n%s", err, &out)
	}
}

func TestStatusSaysThatTheSearchWasIncomplete(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	p := program{out: output.Screen{Writer: &out}, stderr: &out, now: now}
	bounces := &heddlev1.Count{N: 1000, More: true}
	err := p.showProblems(&heddlev1.Overview{ProblemsIncomplete: true, Problems: []*heddlev1.Problem{
		{Subject: "send", Title: "send fails", Count: bounces, Failures: &heddlev1.FailureGroup{Jobs: bounces, Tolerated: 1000}},
	}})
	if got := out.String(); err != nil || !strings.Contains(got, "may be missing") || !strings.Contains(got, "tolerated failures: 1,000+") || strings.Contains(got, "send") {
		t.Errorf("%v:\n%s", err, got)
	}
}

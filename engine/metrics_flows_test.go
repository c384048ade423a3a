package engine

import (
	"fmt"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Each scrape finds other names, as if they came from data.
func TestNamesOfCallsDoNotMultiplySeries(t *testing.T) {
	var names flowLabels
	everSeen := map[flowSeries]bool{}
	for scrape := range 10 {
		counts := &flowCounts{readAt: time.Now()}
		for kind := range 50 {
			k := &heddlev1.FlowKindStandings{Kind: fmt.Sprint("flow:", kind)}
			for call := range 100 {
				at := &heddlev1.Standing{Call: fmt.Sprint("order-", scrape, "-", call), WaitingFor: heddlev1.WaitingFor_WAITING_FOR_JOB}
				k.Rows = append(k.Rows, &heddlev1.StandingRow{Standing: at, Flows: &heddlev1.Count{N: 1}})
			}
			counts.kinds = append(counts.kinds, k)
		}
		open := 0.0
		for series, value := range counts.gauges(&names) {
			if series.desc == openFlowsDesc {
				open += value
				everSeen[series] = true
			}
		}
		if open != 5000 {
			t.Errorf("the series of scrape %d add up to %v flows", scrape, open)
		}
	}
	if len(everSeen) > maxCallLabels+50 {
		t.Errorf("there were %d series", len(everSeen))
	}
}

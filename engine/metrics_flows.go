package engine

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/views"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Users may build the names of calls from their data, so the values of the label call are bounded: for each kind,
// and in total. Further names share otherLabel.
const (
	maxCallLabelsPerKind = 20
	maxCallLabels        = 500
)

var (
	standingLabels = []string{"kind", "call", "waiting_for", "undoing"}
	kindLabel      = []string{"kind"}

	openFlowsDesc = prometheus.NewDesc("heddle_flows_open", "Unfinished flows, grouped by the call at which they are waiting and counted up to 10,000. Only the leader reports this metric.", standingLabels, nil)
	flowWaitDesc  = prometheus.NewDesc("heddle_flows_longest_wait_seconds", "How long the oldest open flow has been waiting at its current call. Only the leader reports this metric.", standingLabels, nil)
	stuckDesc     = prometheus.NewDesc("heddle_flows_stuck", "Flows that are stuck because their code fails on replay. Only the leader reports this metric.", kindLabel, nil)
	owingDesc     = prometheus.NewDesc("heddle_flows_owing_undo",
		"Flows whose compensation is running, or still needs attention after it failed or was skipped. Only the leader reports this metric.", kindLabel, nil)
	openMarksDesc = prometheus.NewDesc("heddle_flows_open_marks", "Finished flows with a compensation status (mark) that nobody has dismissed. Only the leader reports this metric.", []string{"kind", "mark"}, nil)
	unreadDesc    = prometheus.NewDesc("heddle_flows_unread_messages", "Messages that open flows have not received. Only the leader reports this metric.", kindLabel, nil)
	fillingDesc   = prometheus.NewDesc("heddle_flows_filling_mailboxes", "Unfinished flows whose mailbox is at least half full for some signal. Only the leader reports this metric.", kindLabel, nil)
)

// flowCollector collects the metrics of flows: where they stand, and how many need a person's attention.
type flowCollector struct {
	engine *Engine
	counts *pace.Reading[*flowCounts] // shares one read among concurrent scrapes

	mu     sync.Mutex
	labels flowLabels
}

// flowCounts is what the leader reads from Postgres for a scrape.
type flowCounts struct {
	readAt time.Time
	kinds  []*heddlev1.FlowKindStandings
	mail   map[string]views.MailOfKind
}

// start prepares the reads. Call it once the engine has its database.
func (c *flowCollector) start() { c.counts = live.Share(c.engine.pages, time.Second, c.read) }

func (c *flowCollector) read(ctx context.Context) (*flowCounts, error) {
	kinds, err := c.engine.views.StandingsOfAllKinds(ctx)
	if err != nil {
		return nil, err
	}
	// The kinds and calls with the most flows come first, so that they get the label values that are still free.
	slices.SortStableFunc(kinds, func(a, b *heddlev1.FlowKindStandings) int { return cmp.Compare(b.GetOpen().GetN(), a.GetOpen().GetN()) })
	for _, k := range kinds {
		slices.SortFunc(k.Rows, func(a, b *heddlev1.StandingRow) int { return cmp.Compare(b.GetFlows().GetN(), a.GetFlows().GetN()) })
	}
	mail, err := c.engine.views.MailByKind(ctx)
	return &flowCounts{readAt: statusAdapter{c.engine}.Now(), kinds: kinds, mail: mail}, err
}

// Describe implements prometheus.Collector.
func (c *flowCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{openFlowsDesc, flowWaitDesc, stuckDesc, owingDesc, openMarksDesc, unreadDesc, fillingDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *flowCollector) Collect(out chan<- prometheus.Metric) {
	if !c.engine.isDispatching() {
		return
	}
	ctx, cancel := context.WithTimeout(c.engine.backgroundCtx, scrapeTimeout)
	defer cancel()
	counts, err := c.counts.Recent(ctx)
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for s, value := range counts.gauges(&c.labels) {
		out <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, value, s.values[:s.labelCount]...)
	}
}

// flowSeries identifies a series by its metric and the values of its labels. It can be the key of a map.
type flowSeries struct {
	desc       *prometheus.Desc
	labelCount int
	values     [4]string
}

func seriesOf(desc *prometheus.Desc, values ...string) flowSeries {
	s := flowSeries{desc: desc, labelCount: len(values)}
	copy(s.values[:], values)
	return s
}

// gauges returns the value of each series. The names that share otherLabel are combined.
func (c *flowCounts) gauges(labels *flowLabels) map[flowSeries]float64 {
	values := map[flowSeries]float64{}
	for _, k := range c.kinds {
		kind, mail := labels.ofKind(k.GetKind()), c.mail[k.GetKind()]
		// A count that has reached a limit without finding a flow is unknown, and is not reported as 0.
		hasAllMarks := !k.GetOpenMarks().GetMore()
		if stuck := k.GetStuck(); stuck.GetN() > 0 || !stuck.GetMore() {
			values[seriesOf(stuckDesc, kind)] += float64(stuck.GetN())
		}
		if undoing := k.GetUndoing(); undoing.GetN() > 0 || !undoing.GetMore() && hasAllMarks {
			values[seriesOf(owingDesc, kind)] += float64(undoing.GetN())
		}
		values[seriesOf(unreadDesc, kind)] += float64(mail.Unread)
		values[seriesOf(fillingDesc, kind)] += float64(mail.Filling)
		for mark, word := range flow.MarkWords {
			if mark != heddlev1.Mark_MARK_UNDONE && hasAllMarks {
				values[seriesOf(openMarksDesc, kind, word)] += 0 // so that the series exists
			}
		}
		for _, r := range k.GetRows() {
			flows, standing := float64(r.GetFlows().GetN()), r.GetStanding()
			if standing == nil { // the row counts ended flows with an open mark
				values[seriesOf(openMarksDesc, kind, flow.MarkWords[r.GetMark()])] += flows
				values[seriesOf(owingDesc, kind)] += flows * oneIf(r.GetMark() != heddlev1.Mark_MARK_UNSURE)
				continue
			}
			labelValues := []string{kind, labels.ofCall(kind, standing.GetCall()), flow.WaitingWords[standing.GetWaitingFor()], strconv.FormatBool(standing.GetUndoing())}
			values[seriesOf(openFlowsDesc, labelValues...)] += flows
			if standing.GetSince() != nil {
				waitSeries := seriesOf(flowWaitDesc, labelValues...)
				values[waitSeries] = max(values[waitSeries], c.readAt.Sub(standing.GetSince().AsTime()).Seconds())
			}
		}
	}
	return values
}

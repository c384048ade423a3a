package engine

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/heddle-io/heddle/engine/live"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
)

const (
	// mostLabels is how many kinds, queues or schedules have series of their own. The rest share otherLabel.
	mostLabels = 200
	otherLabel = "(other)"
	// backlogCounted is how far the waiting jobs of a queue are counted.
	backlogCounted = 250_000
	// scrapeWait is how long a scrape waits for Postgres. It then goes on without those metrics.
	scrapeWait = 3 * time.Second
)

var (
	attemptsDesc = prometheus.NewDesc("heddle_attempts_total",
		"Attempts that ended while this node was the leader. A failed one was its job's last; a retried one failed, and was not.", []string{"kind", "outcome"}, nil)
	skippedDesc     = prometheus.NewDesc("heddle_schedule_skipped_total", "Times of a schedule that were skipped while this node was the leader.", []string{"schedule"}, nil)
	backlogDesc     = prometheus.NewDesc("heddle_queue_waiting_jobs", "Due jobs that no worker holds, counted up to 250,000; only on the leader.", []string{"queue"}, nil)
	longestDesc     = prometheus.NewDesc("heddle_queue_longest_wait_seconds", "How long the oldest of the waiting jobs has been due; only on the leader.", []string{"queue"}, nil)
	pausedDesc      = prometheus.NewDesc("heddle_queue_paused", "1 if the queue is paused; only on the leader.", []string{"queue"}, nil)
	problemsDesc    = prometheus.NewDesc("heddle_problems", "Problems on the overview that are going on; only on the leader.", []string{"type"}, nil)
	transactionDesc = prometheus.NewDesc("heddle_postgres_oldest_transaction_seconds", "Age of the oldest open transaction that the engine's role can see; only on the leader.", nil, nil)
)

// labels bounds the values of a label. A name keeps its value for good, so that no counter falls.
type labels map[string]bool

// of returns the value for a name.
func (l labels) of(name string) string {
	if !l[name] && len(l) >= mostLabels {
		return otherLabel
	}
	l[name] = true
	return name
}

// expect makes room for a name that has nothing to count yet, since Prometheus sees no increase in
// the first sample of a series. Half of the room stays for the names that turn out to be in use.
func (l labels) expect(name string) {
	if len(l) < mostLabels/2 {
		l[name] = true
	}
}

// workMeters measures the users' work: attempts, queues, schedules and problems.
type workMeters struct {
	e       *Engine
	backlog *pace.Reading[*backlog]

	mu                       sync.Mutex
	kinds, queues, schedules labels
	skipped                  map[string]int64 // by label
}

// backlog is what the leader reads from Postgres for a scrape.
type backlog struct {
	at          time.Time
	queues      []*heddlev1.Queue // the fullest first
	schedules   []string
	transaction time.Duration
}

func newWorkMeters(e *Engine) *workMeters {
	return &workMeters{e: e, kinds: labels{}, queues: labels{}, schedules: labels{}, skipped: map[string]int64{}}
}

// start is called once the engine has its database.
func (m *workMeters) start() { m.backlog = live.Share(m.e.pages, time.Second, m.read) }

func (m *workMeters) read(ctx context.Context) (b *backlog, err error) {
	b = &backlog{at: looks{m.e}.Now()}
	b.transaction, err = m.e.views.OldestTransaction(ctx)
	if err != nil {
		return nil, err
	}
	b.schedules, err = m.e.views.ActiveSchedules(ctx, mostLabels/2)
	if err != nil {
		return nil, err
	}
	b.queues, err = m.e.views.QueuesUpTo(ctx, backlogCounted)
	slices.SortStableFunc(b.queues, func(x, y *heddlev1.Queue) int { return int(y.GetAvailable() - x.GetAvailable()) })
	return b, err
}

// skip counts skipped times, by the names of their schedules.
func (m *workMeters) skip(times map[string]int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, n := range times {
		m.skipped[m.schedules.of(name)] += n
	}
}

// Describe implements prometheus.Collector.
func (m *workMeters) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{attemptsDesc, skippedDesc, backlogDesc, longestDesc, pausedDesc, problemsDesc, transactionDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *workMeters) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(m.e.life, scrapeWait)
	defer cancel()
	m.attempts(ctx, out)
	if m.e.leads() {
		if b, err := m.backlog.Recent(ctx); err == nil {
			m.waiting(b, out)
		}
		m.problems(ctx, out)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.schedules {
		m.skipped[name] += 0
	}
	for name, n := range m.skipped {
		out <- prometheus.MustNewConstMetric(skippedDesc, prometheus.CounterValue, float64(n), name)
	}
}

func (m *workMeters) attempts(ctx context.Context, out chan<- prometheus.Metric) {
	ended := map[string][]live.Attempts{}
	for id, a := range m.e.tally.ByRoute() {
		route, err := m.e.store.Route(ctx, id) // from memory: a job of it has run
		if err != nil {
			return // a part of the sum would look like a restart
		}
		if id > 0 {
			ended[route.Kind] = append(ended[route.Kind], a)
		}
	}
	routes, _ := m.e.store.Routes(ctx) // without Postgres, kinds appear with their first attempt
	m.mu.Lock()
	defer m.mu.Unlock()
	sums := map[string][4]int64{}
	for kind, all := range ended {
		label := m.kinds.of(kind)
		for _, a := range all {
			s := sums[label]
			sums[label] = [4]int64{s[0] + a.Succeeded, s[1] + a.Failed, s[2] + a.Retried, s[3] + a.Cancelled}
		}
	}
	for _, r := range slices.Backward(routes) {
		if r.ID > 0 {
			m.kinds.expect(r.Kind)
		}
	}
	for kind := range m.kinds {
		if _, counted := sums[kind]; !counted {
			sums[kind] = [4]int64{}
		}
	}
	for kind, sum := range sums {
		for i, outcome := range []string{"succeeded", "failed", "retried", "cancelled"} {
			out <- prometheus.MustNewConstMetric(attemptsDesc, prometheus.CounterValue, float64(sum[i]), kind, outcome)
		}
	}
}

func (m *workMeters) waiting(b *backlog, out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range b.schedules {
		m.schedules.expect(name)
	}
	type sum struct{ jobs, longest, paused float64 }
	sums := map[string]sum{}
	for _, q := range b.queues {
		m.queues.expect(q.GetName())
		if q.GetAvailable() == 0 && !m.queues[q.GetName()] {
			continue
		}
		label := m.queues.of(q.GetName())
		s := sums[label]
		s.jobs += float64(q.GetAvailable())
		s.paused = flag(q.GetPaused() && label != otherLabel)
		if q.GetOldest() != nil {
			s.longest = max(s.longest, b.at.Sub(q.GetOldest().AsTime()).Seconds())
		}
		sums[label] = s
	}
	for queue, s := range sums {
		out <- prometheus.MustNewConstMetric(backlogDesc, prometheus.GaugeValue, s.jobs, queue)
		out <- prometheus.MustNewConstMetric(longestDesc, prometheus.GaugeValue, s.longest, queue)
		out <- prometheus.MustNewConstMetric(pausedDesc, prometheus.GaugeValue, s.paused, queue)
	}
	out <- prometheus.MustNewConstMetric(transactionDesc, prometheus.GaugeValue, b.transaction.Seconds())
}

func (m *workMeters) problems(ctx context.Context, out chan<- prometheus.Metric) {
	found, err := m.e.pages.Problems(ctx)
	if err != nil {
		return
	}
	ongoing := map[heddlev1.ProblemType]float64{}
	for _, p := range found.All {
		ongoing[p.GetType()] += flag(p.GetOngoing())
	}
	for t := heddlev1.ProblemType_PROBLEM_TYPE_FAILURES; heddlev1.ProblemType_name[int32(t)] != ""; t++ {
		out <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, ongoing[t], strings.ToLower(strings.TrimPrefix(t.String(), "PROBLEM_TYPE_")))
	}
}

package engine

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const (
	// maxLabelValues is how many kinds, queues or schedules have series of their own. The rest share otherLabel.
	maxLabelValues = 200
	otherLabel     = "(other)"
	// maxBacklogCount is how far the waiting jobs of a queue are counted.
	maxBacklogCount = 250_000
	// scrapeTimeout is how long a scrape waits for Postgres. It then goes on without those metrics.
	scrapeTimeout = 3 * time.Second
)

var (
	attemptsDesc = prometheus.NewDesc("heddle_attempts_total",
		"Attempts that finished while this node was the leader. An unsuccessful attempt counts as failed if it was the job's last, and as retried otherwise.", []string{"kind", "outcome"}, nil)
	skippedDesc     = prometheus.NewDesc("heddle_schedule_skipped_total", "Schedule occurrences that were skipped while this node was the leader.", []string{"schedule"}, nil)
	backlogDesc     = prometheus.NewDesc("heddle_queue_waiting_jobs", "Due jobs that are waiting for a worker, counted up to 250,000. Only the leader reports this metric.", []string{"queue"}, nil)
	longestWaitDesc = prometheus.NewDesc("heddle_queue_longest_wait_seconds", "How long the oldest of the waiting jobs has been due. Only the leader reports this metric.", []string{"queue"}, nil)
	pausedDesc      = prometheus.NewDesc("heddle_queue_paused", "1 if the queue is paused. Only the leader reports this metric.", []string{"queue"}, nil)
	problemsDesc    = prometheus.NewDesc("heddle_problems", "Ongoing problems listed on the admin page's overview. Only the leader reports this metric.", []string{"type"}, nil)
	incompleteDesc  = prometheus.NewDesc("heddle_problems_incomplete", "1 if the search for problems reached a limit, so that some may be missing. Only the leader reports this metric.", nil, nil)
	transactionDesc = prometheus.NewDesc("heddle_postgres_oldest_transaction_seconds", "Age of the oldest open transaction that the engine's role can see. Only the leader reports this metric.", nil, nil)
)

// workCollector collects the metrics of the users' work: attempts, queues, schedules and problems.
type workCollector struct {
	engine  *Engine
	backlog *pace.Reading[*backlog] // shares one read among concurrent scrapes

	mu                       sync.Mutex
	kinds, queues, schedules labelSet
	skipped                  map[string]int64 // skipped times, by the label of their schedule
	alerting                 problemCounter
}

// backlog is what the leader reads from Postgres for a scrape.
type backlog struct {
	readAt            time.Time
	queues            []*heddlev1.Queue // the fullest first
	schedules         []string
	oldestTransaction time.Duration
}

func newWorkCollector(e *Engine) *workCollector {
	return &workCollector{engine: e, kinds: labelSet{}, queues: labelSet{}, schedules: labelSet{}, skipped: map[string]int64{}}
}

// start prepares the reads. Call it once the engine has its database.
func (c *workCollector) start() { c.backlog = live.Share(c.engine.pages, time.Second, c.read) }

func (c *workCollector) read(ctx context.Context) (b *backlog, err error) {
	b = &backlog{readAt: statusAdapter{c.engine}.Now()}
	b.oldestTransaction, err = c.engine.views.OldestTransaction(ctx)
	if err != nil {
		return nil, err
	}
	b.schedules, err = c.engine.views.ActiveSchedules(ctx, maxLabelValues/2)
	if err != nil {
		return nil, err
	}
	b.queues, err = c.engine.views.QueuesUpTo(ctx, maxBacklogCount)
	slices.SortStableFunc(b.queues, func(x, y *heddlev1.Queue) int { return int(y.GetAvailable() - x.GetAvailable()) })
	return b, err
}

// countSkipped counts skipped times, by the names of their schedules.
func (c *workCollector) countSkipped(times map[string]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, n := range times {
		c.skipped[c.schedules.valueFor(name)] += n
	}
}

// Describe implements prometheus.Collector.
func (c *workCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{attemptsDesc, skippedDesc, backlogDesc, longestWaitDesc, pausedDesc, problemsDesc, incompleteDesc, transactionDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *workCollector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(c.engine.backgroundCtx, scrapeTimeout)
	defer cancel()
	c.collectAttempts(ctx, out)
	if c.engine.isDispatching() {
		if b, err := c.backlog.Recent(ctx); err == nil {
			c.collectBacklog(b, out)
		}
		c.collectProblems(ctx, out)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.schedules {
		c.skipped[name] += 0 // so that the series exists
	}
	for name, n := range c.skipped {
		out <- prometheus.MustNewConstMetric(skippedDesc, prometheus.CounterValue, float64(n), name)
	}
}

// collectAttempts reports the ended attempts by kind and outcome. The tally counts them by route.
func (c *workCollector) collectAttempts(ctx context.Context, out chan<- prometheus.Metric) {
	ended := map[string][]live.Attempts{}
	for id, a := range c.engine.tally.ByRoute() {
		route, err := c.engine.store.Route(ctx, id) // the route is in memory, since one of its jobs has run
		if err != nil {
			return // an incomplete sum would look like a restart to Prometheus
		}
		if id > 0 {
			ended[route.Kind] = append(ended[route.Kind], a)
		}
	}
	routes, _ := c.engine.store.Routes(ctx) // without Postgres, kinds appear with their first attempt
	c.mu.Lock()
	defer c.mu.Unlock()
	type outcomeCounts struct{ succeeded, failed, retried, cancelled int64 }
	sums := map[string]outcomeCounts{}
	for kind, ofRoutes := range ended {
		label := c.kinds.valueFor(kind)
		sum := sums[label]
		for _, a := range ofRoutes {
			sum.succeeded += a.Succeeded
			sum.failed += a.Failed
			sum.retried += a.Retried
			sum.cancelled += a.Cancelled
		}
		sums[label] = sum
	}
	for _, r := range slices.Backward(routes) {
		if r.ID > 0 {
			c.kinds.reserve(r.Kind)
		}
	}
	for kind := range c.kinds {
		if _, counted := sums[kind]; !counted {
			sums[kind] = outcomeCounts{}
		}
	}
	report := func(kind, outcome string, count int64) {
		out <- prometheus.MustNewConstMetric(attemptsDesc, prometheus.CounterValue, float64(count), kind, outcome)
	}
	for kind, sum := range sums {
		report(kind, "succeeded", sum.succeeded)
		report(kind, "failed", sum.failed)
		report(kind, "retried", sum.retried)
		report(kind, "cancelled", sum.cancelled)
	}
}

// collectBacklog reports the waiting jobs of each queue, and the age of the oldest transaction.
func (c *workCollector) collectBacklog(b *backlog, out chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range b.schedules {
		c.schedules.reserve(name)
	}
	type sum struct{ jobs, maxWaitSeconds, paused float64 }
	sums := map[string]sum{}
	for _, q := range b.queues {
		c.queues.reserve(q.GetName())
		if q.GetAvailable() == 0 && !c.queues[q.GetName()] {
			continue
		}
		label := c.queues.valueFor(q.GetName())
		s := sums[label]
		s.jobs += float64(q.GetAvailable())
		s.paused = oneIf(q.GetPaused() && label != otherLabel)
		if q.GetOldest() != nil {
			s.maxWaitSeconds = max(s.maxWaitSeconds, b.readAt.Sub(q.GetOldest().AsTime()).Seconds())
		}
		sums[label] = s
	}
	for queue, s := range sums {
		out <- prometheus.MustNewConstMetric(backlogDesc, prometheus.GaugeValue, s.jobs, queue)
		out <- prometheus.MustNewConstMetric(longestWaitDesc, prometheus.GaugeValue, s.maxWaitSeconds, queue)
		out <- prometheus.MustNewConstMetric(pausedDesc, prometheus.GaugeValue, s.paused, queue)
	}
	out <- prometheus.MustNewConstMetric(transactionDesc, prometheus.GaugeValue, b.oldestTransaction.Seconds())
}

// collectProblems reports the number of ongoing problems of each type, also if that is 0.
func (c *workCollector) collectProblems(ctx context.Context, out chan<- prometheus.Metric) {
	found, err := c.engine.pages.Problems(ctx)
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for t, n := range c.alerting.count(found) {
		out <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(n), strings.ToLower(strings.TrimPrefix(t.String(), "PROBLEM_TYPE_")))
	}
	out <- prometheus.MustNewConstMetric(incompleteDesc, prometheus.GaugeValue, oneIf(found.MayMissAny()))
}

// problemCounter remembers the problems that it has counted last, so that an incomplete search does not end an alert.
type problemCounter struct {
	last map[heddlev1.ProblemType][]*heddlev1.Problem
}

// count returns the number of alerting problems of each type. If the search has found none of a type but may have missed
// some, the earlier ones that it may hide still count. If there are no such problems either, the type is omitted.
func (c *problemCounter) count(found *model.Problems) map[heddlev1.ProblemType]int {
	alerting := map[heddlev1.ProblemType][]*heddlev1.Problem{}
	for _, p := range found.All {
		if found.MayAlert(p) {
			alerting[p.GetType()] = append(alerting[p.GetType()], p)
		}
	}
	counts := map[heddlev1.ProblemType]int{}
	for t := heddlev1.ProblemType_PROBLEM_TYPE_FAILURES; heddlev1.ProblemType_name[int32(t)] != ""; t++ {
		if len(alerting[t]) == 0 {
			alerting[t] = slices.DeleteFunc(c.last[t], func(p *heddlev1.Problem) bool { return !found.MayHide(p) })
		}
		if len(alerting[t]) > 0 || !found.MayMiss(t) {
			counts[t] = len(alerting[t])
		}
	}
	c.last = alerting
	return counts
}

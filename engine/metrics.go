package engine

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"
	raftsink "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/heddle-io/heddle/engine/finish"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/schedule"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// raftMetrics has Raft's own metrics. They are global, because Raft reports them to one instance of go-metrics for
// the whole process.
var raftMetrics struct {
	once     sync.Once
	registry *prometheus.Registry
	err      error
}

// CollectRaftMetrics adds Raft's own metrics to those of the engines in this
// process. Raft reports them to the global instance of go-metrics, which this
// function takes over. Call it in main, before New, and only if nothing else in
// the program uses go-metrics. Further calls do nothing.
func CollectRaftMetrics() error {
	r := &raftMetrics
	r.once.Do(func() {
		registry := prometheus.NewRegistry()
		sink, err := raftsink.NewPrometheusSinkFrom(raftsink.PrometheusOpts{Registerer: registry, Expiration: time.Minute})
		if err != nil {
			r.err = fmt.Errorf("metrics of raft: %w", err)
			return
		}
		config := metrics.DefaultConfig("heddle")
		config.EnableHostname, config.EnableRuntimeMetrics = false, false
		if _, err := metrics.NewGlobal(config, sink); err != nil {
			r.err = fmt.Errorf("metrics of raft: %w", err)
			return
		}
		r.registry = registry
	})
	return r.err
}

// engineMetrics has the Prometheus metrics of one engine.
type engineMetrics struct {
	registry            *prometheus.Registry
	grants              prometheus.Counter
	flushSize           prometheus.Histogram // ends per flush
	flushSeconds        prometheus.Histogram
	flushFailures       prometheus.Counter
	scheduleTimes       *prometheus.CounterVec // by fate
	scheduleLateSeconds prometheus.Histogram
	work                *workCollector
	flows               *flowCollector
}

func newEngineMetrics(e *Engine) *engineMetrics {
	m := &engineMetrics{
		registry: prometheus.NewRegistry(),
		work:     newWorkCollector(e),
		flows:    &flowCollector{engine: e},
		grants:   prometheus.NewCounter(prometheus.CounterOpts{Name: "heddle_grants_total", Help: "Jobs that this node dispatched to workers while it was the leader."}),
		flushSize: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "heddle_flush_reports", Help: "Finished attempts recorded in one transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 4, 7)}),
		flushSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "heddle_flush_seconds", Help: "Duration of a transaction that records finished attempts.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 12)}),
		flushFailures: prometheus.NewCounter(prometheus.CounterOpts{Name: "heddle_flush_failures_total", Help: "Transactions recording finished attempts that failed or had an unknown outcome."}),
		scheduleTimes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "heddle_schedule_times_total", Help: "Schedule occurrences that this node processed, by status."}, []string{"fate"}),
		scheduleLateSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "heddle_schedule_late_seconds", Help: "Delay between the scheduled time of a run and its start.",
			Buckets: prometheus.ExponentialBuckets(0.1, 4, 10)}),
	}
	for fate := heddlev1.Fate_FATE_STARTED; fate <= heddlev1.Fate_FATE_FAILED; fate++ {
		m.scheduleTimes.WithLabelValues(fateLabel(fate)) // starts at 0, or Prometheus would miss the first increase
	}
	m.registry.MustRegister(m.grants, m.flushSize, m.flushSeconds, m.flushFailures, m.scheduleTimes, m.scheduleLateSeconds, m.work, m.flows, nodeCollector{e},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

func fateLabel(f heddlev1.Fate) string {
	return strings.ToLower(strings.TrimPrefix(f.String(), "FATE_"))
}

// countScheduleTimes counts the fates of the schedules' times that the leader has just decided, and how late their
// runs have started.
func (m *engineMetrics) countScheduleTimes(done *schedule.TickResult) {
	for fate, times := range done.Fates {
		m.scheduleTimes.WithLabelValues(fateLabel(fate)).Add(float64(times))
	}
	m.work.countSkipped(done.Skipped)
	for _, late := range done.StartDelays {
		m.scheduleLateSeconds.Observe(late.Seconds())
	}
}

// handler returns the handler of /metrics.
func (m *engineMetrics) handler() http.Handler {
	all := prometheus.Gatherers{m.registry}
	if raftMetrics.registry != nil {
		all = append(all, raftMetrics.registry)
	}
	return promhttp.HandlerFor(all, promhttp.HandlerOpts{})
}

// measuredStore wraps the completer's store, and records the size, duration and failure of each flush.
type measuredStore struct {
	finish.Store
	metrics *engineMetrics
}

// Flush implements finish.Store.
func (s measuredStore) Flush(ctx context.Context, reign model.Reign, finishes []model.Finish) ([]model.Flushed, model.Effects, error) {
	begin := time.Now()
	flushed, effects, err := s.Store.Flush(ctx, reign, finishes)
	if err != nil {
		s.metrics.flushFailures.Inc()
	} else {
		s.metrics.flushSize.Observe(float64(len(finishes)))
		s.metrics.flushSeconds.Observe(time.Since(begin).Seconds())
	}
	return flushed, effects, err
}

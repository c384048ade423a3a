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
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// raftMetrics are those of Raft itself, which go through a place that the whole
// process shares.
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

// meters is what an engine measures of itself.
type meters struct {
	registry *prometheus.Registry
	granted  prometheus.Counter
	flushed  prometheus.Histogram // ends per transaction
	flushing prometheus.Histogram // seconds of a transaction
	failures prometheus.Counter
	times    *prometheus.CounterVec // of schedules
	late     prometheus.Histogram   // seconds
	work     *workMeters
	flows    *flowMeters
}

func newMeters(e *Engine) *meters {
	m := &meters{
		registry: prometheus.NewRegistry(),
		work:     newWorkMeters(e),
		flows:    &flowMeters{e: e},
		granted:  prometheus.NewCounter(prometheus.CounterOpts{Name: "heddle_grants_total", Help: "Jobs that this node has handed to workers while it was the leader."}),
		flushed: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "heddle_flush_reports", Help: "Finished attempts recorded in one transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 4, 7)}),
		flushing: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "heddle_flush_seconds", Help: "Duration of a transaction that records finished attempts.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 12)}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{Name: "heddle_flush_failures_total", Help: "Transactions with finished attempts that failed, or that may or may not have succeeded."}),
		times:    prometheus.NewCounterVec(prometheus.CounterOpts{Name: "heddle_schedule_times_total", Help: "Times of schedules about which this node has decided, by what became of them."}, []string{"fate"}),
		late: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "heddle_schedule_late_seconds", Help: "How late runs of schedules started.",
			Buckets: prometheus.ExponentialBuckets(0.1, 4, 10)}),
	}
	for fate := heddlev1.Fate_FATE_STARTED; fate <= heddlev1.Fate_FATE_FAILED; fate++ {
		m.times.WithLabelValues(fateLabel(fate)) // so that a first one is an increase
	}
	m.registry.MustRegister(m.granted, m.flushed, m.flushing, m.failures, m.times, m.late, m.work, m.flows, state{e},
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

func fateLabel(f heddlev1.Fate) string {
	return strings.ToLower(strings.TrimPrefix(f.String(), "FATE_"))
}

// fired counts what became of times of schedules.
func (m *meters) fired(done *schedule.Turned) {
	for fate, times := range done.Fates {
		m.times.WithLabelValues(fateLabel(fate)).Add(float64(times))
	}
	m.work.skip(done.Skipped)
	for _, late := range done.Late {
		m.late.Observe(late.Seconds())
	}
}

// handler serves the metrics as Prometheus reads them.
func (m *meters) handler() http.Handler {
	all := prometheus.Gatherers{m.registry}
	if raftMetrics.registry != nil {
		all = append(all, raftMetrics.registry)
	}
	return promhttp.HandlerFor(all, promhttp.HandlerOpts{})
}

// measured measures the flushes.
type measured struct {
	finish.Store
	m *meters
}

// Flush implements finish.Store.
func (s measured) Flush(ctx context.Context, reign model.Reign, finishes []model.Finish) ([]model.Flushed, model.Effects, error) {
	begin := time.Now()
	flushed, effects, err := s.Store.Flush(ctx, reign, finishes)
	if err != nil {
		s.m.failures.Inc()
	} else {
		s.m.flushed.Observe(float64(len(finishes)))
		s.m.flushing.Observe(time.Since(begin).Seconds())
	}
	return flushed, effects, err
}

// state describes the node at the moment it is asked.
type state struct{ e *Engine }

var (
	leaderDesc   = prometheus.NewDesc("heddle_leader", "1 if this node is the leader and hands out jobs.", nil, nil)
	knownDesc    = prometheus.NewDesc("heddle_leader_known", "1 if this node knows the leader, which may be itself.", nil, nil)
	membersDesc  = prometheus.NewDesc("heddle_members", "Members of the cluster: those that vote, and those that are catching up.", []string{"suffrage"}, nil)
	quorumDesc   = prometheus.NewDesc("heddle_quorum", "Number of voters that must answer.", nil, nil)
	contactDesc  = prometheus.NewDesc("heddle_member_last_contact_seconds", "Time since a member's last answer; only on the leader.", []string{"member"}, nil)
	lagDesc      = prometheus.NewDesc("heddle_member_lag_entries", "Log entries that a member is behind; only on the leader.", []string{"member"}, nil)
	termDesc     = prometheus.NewDesc("heddle_term", "Current term of Raft.", nil, nil)
	epochDesc    = prometheus.NewDesc("heddle_epoch", "Epoch of the current leader.", nil, nil)
	indexDesc    = prometheus.NewDesc("heddle_log_index", "Positions in the Raft log.", []string{"at"}, nil)
	electedDesc  = prometheus.NewDesc("heddle_elections_total", "Elections in which this node was a candidate.", nil, nil)
	termsDesc    = prometheus.NewDesc("heddle_terms_total", "Terms this node has seen begin.", nil, nil)
	limitDesc    = prometheus.NewDesc("heddle_limit_jobs", "Jobs at once that a limit allows each resource; only on the leader.", []string{"limit"}, nil)
	limitedDesc  = prometheus.NewDesc("heddle_limit_running_jobs", "Running jobs that a limit counts; only on the leader.", []string{"limit"}, nil)
	waitingDesc  = prometheus.NewDesc("heddle_limit_waiting_streams", "Streams of due jobs that use what a limit counts; only on the leader.", []string{"limit"}, nil)
	leasesDesc   = prometheus.NewDesc("heddle_leases", "Jobs that workers are holding.", nil, nil)
	sessionsDesc = prometheus.NewDesc("heddle_sessions", "Open sessions of workers.", nil, nil)
	endedDesc    = prometheus.NewDesc("heddle_attempts_ended_total", "Finished attempts that this node has recorded.", nil, nil)
	troubleDesc  = prometheus.NewDesc("heddle_trouble", "1 if the node is waiting for something or has a problem; the cluster status says what.", nil, nil)
	poolDesc     = prometheus.NewDesc("heddle_postgres_connections", "Connections to Postgres.", []string{"pool", "state"}, nil)
	waitsDesc    = prometheus.NewDesc("heddle_postgres_acquire_wait_seconds_total", "Time spent waiting for a connection.", []string{"pool"}, nil)
	expiryDesc   = prometheus.NewDesc("heddle_certificate_not_after_seconds", "When the node's certificate expires, in seconds since the Unix epoch.", nil, nil)
	buildDesc    = prometheus.NewDesc("heddle_build_info", "Always 1; the labels have the version and the node.", []string{"version", "node"}, nil)
)

// Describe implements prometheus.Collector.
func (s state) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		leaderDesc, knownDesc, membersDesc, quorumDesc, contactDesc, lagDesc, termDesc, epochDesc, indexDesc, electedDesc, termsDesc,
		limitDesc, limitedDesc, waitingDesc, leasesDesc, sessionsDesc, endedDesc, troubleDesc, poolDesc, waitsDesc, expiryDesc, buildDesc,
	} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (s state) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
	}
	s.e.cluster.Examine(s.e.life)
	st := s.e.node.Status()
	_, known := s.e.node.LeaderHint()
	gauge(leaderDesc, flag(st.Dispatching))
	gauge(knownDesc, flag(known))
	gauge(quorumDesc, float64(st.Quorum))
	voters := 0
	for _, m := range st.Members {
		if m.Voter {
			voters++
		}
		if st.State == "leader" && m.ID != st.Node && m.LastContact >= 0 {
			gauge(contactDesc, m.LastContact.Seconds(), m.ID)
			if !s.e.cfg.Discover { // replicas share one log
				gauge(lagDesc, float64(st.LastIndex-min(st.LastIndex, m.Match)), m.ID)
			}
		}
	}
	gauge(membersDesc, float64(voters), "voter")
	gauge(membersDesc, float64(len(st.Members)-voters), "nonvoter")
	gauge(termDesc, float64(st.Term))
	gauge(epochDesc, float64(st.Epoch))
	for at, index := range map[string]uint64{"last": st.LastIndex, "commit": st.CommitIndex, "applied": st.AppliedIndex, "snapshot": st.SnapshotIndex} {
		gauge(indexDesc, float64(index), at)
	}
	counter(electedDesc, float64(st.Elections))
	counter(termsDesc, float64(st.Terms))
	if st.Dispatching {
		s.limits(gauge)
	}
	gauge(leasesDesc, float64(st.Leases))
	gauge(sessionsDesc, float64(st.Sessions))
	counter(endedDesc, float64(s.e.completer.Finished()))
	gauge(troubleDesc, flag(s.e.cluster.Trouble(st) != ""))
	for _, p := range s.e.pg.Pools() {
		gauge(poolDesc, float64(p.Busy), p.Name, "busy")
		gauge(poolDesc, float64(p.Idle), p.Name, "idle")
		gauge(poolDesc, float64(p.Max), p.Name, "max")
		counter(waitsDesc, p.Waited.Seconds(), p.Name)
	}
	if id := s.e.cluster.Identity(); id != nil {
		gauge(expiryDesc, float64(id.NotAfter().Unix()))
	}
	gauge(buildDesc, 1, s.e.cfg.Version, st.Node)
}

// limits has series for each rule, not for each resource: there may be a million.
func (s state) limits(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	use := map[string]dispatch.LimitUse{}
	for _, u := range s.e.work.Limits().Use() {
		use[u.Match] = u
	}
	for _, l := range s.e.rules.Known() {
		if l.Running > 0 {
			gauge(limitDesc, float64(l.Running), l.Match)
			gauge(limitedDesc, float64(use[l.Match].Running), l.Match)
			gauge(waitingDesc, float64(use[l.Match].Waiting), l.Match)
		}
	}
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

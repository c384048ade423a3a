package engine

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/internal/rules/redundancy"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// nodeCollector collects the metrics of the node, its cluster and its connections. It reads them at each scrape.
type nodeCollector struct{ engine *Engine }

var (
	leaderDesc       = prometheus.NewDesc("heddle_leader", "1 if this node is the leader and dispatches jobs.", nil, nil)
	leaderKnownDesc  = prometheus.NewDesc("heddle_leader_known", "1 if this node knows the leader, which may be itself.", nil, nil)
	membersDesc      = prometheus.NewDesc("heddle_members", "Members of the cluster: those that vote, and those that are catching up.", []string{"suffrage"}, nil)
	quorumDesc       = prometheus.NewDesc("heddle_quorum", "Number of voters needed for a quorum.", nil, nil)
	contactDesc      = prometheus.NewDesc("heddle_member_last_contact_seconds", "Time since a member's last response. Only the leader reports this metric.", []string{"member"}, nil)
	lagDesc          = prometheus.NewDesc("heddle_member_lag_entries", "Number of Raft log entries by which a cluster member lags behind. Only the leader reports this metric.", []string{"member"}, nil)
	termDesc         = prometheus.NewDesc("heddle_term", "Current term of Raft.", nil, nil)
	epochDesc        = prometheus.NewDesc("heddle_epoch", "Epoch of the current leader.", nil, nil)
	indexDesc        = prometheus.NewDesc("heddle_log_index", "Positions in the Raft log.", []string{"at"}, nil)
	electionsDesc    = prometheus.NewDesc("heddle_elections_total", "Elections in which this node was a candidate.", nil, nil)
	termsDesc        = prometheus.NewDesc("heddle_terms_total", "Raft term changes that this node has seen.", nil, nil)
	limitDesc        = prometheus.NewDesc("heddle_limit_jobs", "Concurrent jobs that a limit allows per resource. Only the leader reports this metric.", []string{"limit"}, nil)
	limitRunningDesc = prometheus.NewDesc("heddle_limit_running_jobs", "Running jobs that count against a limit. Only the leader reports this metric.", []string{"limit"}, nil)
	limitWaitingDesc = prometheus.NewDesc("heddle_limit_waiting_streams", "Streams (groups of similar due jobs) that "+
		"use a resource covered by a limit. Only the leader reports this metric.", []string{"limit"}, nil)
	leasesDesc     = prometheus.NewDesc("heddle_leases", "Jobs that workers are holding.", nil, nil)
	sessionsDesc   = prometheus.NewDesc("heddle_sessions", "Open worker sessions.", nil, nil)
	endedDesc      = prometheus.NewDesc("heddle_attempts_ended_total", "Finished attempts that this node has recorded.", nil, nil)
	troubleDesc    = prometheus.NewDesc("heddle_trouble", "1 if the node is waiting for something or has a problem; see the cluster status for details.", nil, nil)
	poolDesc       = prometheus.NewDesc("heddle_postgres_connections", "Connections to Postgres.", []string{"pool", "state"}, nil)
	poolWaitDesc   = prometheus.NewDesc("heddle_postgres_acquire_wait_seconds_total", "Time spent waiting for a Postgres connection.", []string{"pool"}, nil)
	certExpiryDesc = prometheus.NewDesc("heddle_certificate_not_after_seconds", "When the node's certificate expires, in seconds since the Unix epoch.", nil, nil)
	caExpiryDesc   = prometheus.NewDesc("heddle_ca_not_after_seconds", "When the first CA certificate in the node's chain expires, in seconds since the Unix epoch.", nil, nil)
	readyDesc      = prometheus.NewDesc("heddle_ready", "1 if the node passes the readiness check /readyz.", nil, nil)
	spareDesc      = prometheus.NewDesc("heddle_spare_engines", "How many more engines can fail before jobs stop. Only the leader reports this metric.", nil, nil)
	buildDesc      = prometheus.NewDesc("heddle_build_info", "Always 1; the labels have the version and the node.", []string{"version", "node"}, nil)
)

// Describe implements prometheus.Collector.
func (c nodeCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		leaderDesc, leaderKnownDesc, membersDesc, quorumDesc, contactDesc, lagDesc, termDesc, epochDesc, indexDesc, electionsDesc, termsDesc,
		limitDesc, limitRunningDesc, limitWaitingDesc, leasesDesc, sessionsDesc, endedDesc, troubleDesc, poolDesc, poolWaitDesc, certExpiryDesc, buildDesc,
		caExpiryDesc, readyDesc, spareDesc,
	} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c nodeCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
	}
	c.collectHealth(gauge)
	st := c.engine.node.Status()
	_, known := c.engine.node.LeaderHint()
	gauge(leaderDesc, oneIf(st.Dispatching))
	gauge(leaderKnownDesc, oneIf(known))
	gauge(quorumDesc, float64(st.Quorum))
	voters := 0
	for _, m := range st.Members {
		if m.Voter {
			voters++
		}
		if st.State == "leader" && m.ID != st.Node && m.LastContact >= 0 {
			gauge(contactDesc, m.LastContact.Seconds(), m.ID)
			if !c.engine.cfg.Discover { // replicas share one log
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
	counter(electionsDesc, float64(st.Elections))
	counter(termsDesc, float64(st.Terms))
	if st.Dispatching {
		c.collectLimits(gauge)
	}
	gauge(leasesDesc, float64(st.Leases))
	gauge(sessionsDesc, float64(st.Sessions))
	counter(endedDesc, float64(c.engine.completer.EndedAttempts()))
	gauge(troubleDesc, oneIf(c.engine.cluster.Trouble(st) != ""))
	for _, p := range c.engine.pg.Pools() {
		gauge(poolDesc, float64(p.Busy), p.Name, "busy")
		gauge(poolDesc, float64(p.Idle), p.Name, "idle")
		gauge(poolDesc, float64(p.Max), p.Name, "max")
		counter(poolWaitDesc, p.Waited.Seconds(), p.Name)
	}
	if id := c.engine.cluster.Identity(); id != nil {
		gauge(certExpiryDesc, float64(id.NotAfter().Unix()))
		if ca := id.FirstExpiringCA(); ca != nil {
			gauge(caExpiryDesc, float64(ca.NotAfter.Unix()))
		}
	}
	gauge(buildDesc, 1, c.engine.cfg.Version, st.Node)
}

// collectHealth checks Postgres and the other engines. The checks run in parallel, so that their timeouts do not add up
// to that of the scrape.
func (c nodeCollector) collectHealth(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	e := c.engine
	var readiness sync.WaitGroup
	defer readiness.Wait()
	readiness.Go(func() {
		problems := api.ReadinessProblems(e.backgroundCtx, api.Deps{Ping: e.cluster.Ping, Scheduler: e.scheduler(), Cluster: e.cluster})
		gauge(readyDesc, oneIf(len(problems) == 0))
	})
	if e.node.Status().Dispatching {
		gauge(spareDesc, float64(redundancy.Of(e.cluster.Status(e.backgroundCtx)).Spare))
	} else {
		e.cluster.Examine(e.backgroundCtx)
	}
}

// collectLimits reports the use of each limit on running jobs. It sums over the resources that a limit matches,
// because there may be a million of them.
func (c nodeCollector) collectLimits(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	use := map[string]dispatch.LimitUse{}
	for _, u := range c.engine.leader.Limits().Use() {
		use[u.Match] = u
	}
	for _, l := range c.engine.limits.CachedLimits() {
		if l.Running > 0 {
			gauge(limitDesc, float64(l.Running), l.Match)
			gauge(limitRunningDesc, float64(use[l.Match].Running), l.Match)
			gauge(limitWaitingDesc, float64(use[l.Match].Waiting), l.Match)
		}
	}
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

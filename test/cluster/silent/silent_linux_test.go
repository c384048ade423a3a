package silent

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

func TestMain(m *testing.M) {
	rig.Main(nil)
	if dir := os.Getenv(applicationEnv); dir != "" {
		fmt.Println(playApplication(dir))
		os.Exit(1)
	}
	rounds.AtOnce()
	os.Exit(harness.Main(m))
}

// row is a cluster of three engines, and the failures that it goes through, one after the other.
type row struct {
	discovery bool
	// proxy is the only way from the application to the engines, unless it is empty.
	proxy string
	// pooler puts PgBouncer in front of Postgres.
	pooler bool
	// slowDNS makes the first name server silent before any program starts.
	slowDNS  bool
	failures []failure
}

func twice(failures ...failure) []failure { return slices.Repeat(failures, 2) }

var rows = map[string]row{
	"postgres-raft":         {failures: slices.Repeat([]failure{postgres}, 10)},
	"postgres-discovery":    {discovery: true, proxy: "haproxy", failures: twice(postgres)},
	"pgbouncer":             {pooler: true, failures: twice(pooler)},
	"leader-postgres":       {failures: twice(leaderPostgres)},
	"machine-raft":          {failures: twice(leaderMachine, followerMachine)},
	"machine-discovery":     {discovery: true, failures: twice(leaderMachine, followerMachine)},
	"nginx":                 {proxy: "nginx", failures: twice(leaderMachine, followerMachine)},
	"haproxy":               {proxy: "haproxy", failures: twice(leaderMachine, followerMachine)},
	"caddy":                 {proxy: "caddy", failures: twice(leaderMachine, followerMachine)},
	"leader-port-raft":      {failures: twice(leaderPort)},
	"leader-port-discovery": {discovery: true, failures: twice(leaderPort)},
	"leader-outgoing":       {failures: twice(leaderOutgoing)},
	"application":           {failures: twice(requests, responses)},
	"dns":                   {slowDNS: true, failures: twice(leaderMachine, postgres, nameServers)},
	"disk":                  {failures: twice(leaderDisk, followerDisk)},
}

// failure is one outage.
type failure struct {
	name string
	// drop has nftables matches for the packets that are lost. $leader, $follower and $application are IP addresses.
	drop []string
	// hangDisk is "leader" or "follower" if the disk of that engine hangs.
	hangDisk string
	// lasts is the least duration. If 0, it is longOutage.
	lasts time.Duration
	// stopsWork is set if no job can finish until the repair. Otherwise the repair waits until work has resumed.
	stopsWork bool
	// stopsNewPrograms is set if only the programs that are already running can continue.
	stopsNewPrograms bool
	// handovers is how often the leader may change while work continues.
	handovers int
}

const (
	// longOutage leaves time for an election, and for the new leader to expire a worker's session of 15 seconds.
	longOutage = 25 * time.Second
	// shortOutage is one that a session survives without any contact.
	shortOutage = 4 * time.Second
)

var (
	postgres        = failure{name: "Postgres", drop: []string{"tcp dport 5432", "tcp sport 5432"}, lasts: 20 * time.Second, stopsWork: true}
	pooler          = failure{name: "the pooler", drop: []string{"tcp dport 6432", "tcp sport 6432"}, stopsWork: true}
	leaderPostgres  = failure{name: "Postgres's responses to the leader", drop: []string{"ip daddr $leader tcp sport 5432"}, handovers: 1}
	leaderMachine   = failure{name: "the leader's machine", drop: []string{"ip daddr $leader", "ip saddr $leader"}, handovers: 1}
	followerMachine = failure{name: "a follower's machine", drop: []string{"ip daddr $follower", "ip saddr $follower"}}
	leaderPort      = failure{name: "the leader's ports", drop: []string{"ip daddr $leader tcp dport 7400-7401"}, lasts: 2 * longOutage, handovers: 1}
	leaderOutgoing  = failure{name: "the leader's calls", drop: []string{"ip saddr $leader tcp dport 7400-7401"}, handovers: 1}
	requests        = failure{name: "the application's requests", drop: []string{"ip saddr $application"}, lasts: shortOutage, stopsWork: true}
	responses       = failure{name: "the responses to the application", drop: []string{"ip daddr $application"}, lasts: shortOutage, stopsWork: true}
	nameServers     = failure{name: "all name servers", drop: []string{"udp dport 53"}, stopsNewPrograms: true}
	leaderDisk      = failure{name: "the leader's disk", hangDisk: "leader", handovers: 1}
	followerDisk    = failure{name: "a follower's disk", hangDisk: "follower"}
)

// No failure may lose a job, repeat an effect, cost an attempt, need an operator or leave anything behind.
func TestSilentFailures(t *testing.T) {
	rounds.Long(t)
	for name, r := range rows {
		t.Run(name, func(t *testing.T) {
			if !isIsolated() {
				t.Parallel()
				runIsolated(t, r)
				return
			}
			s := startSite(t, r)
			s.awaitWork()
			goroutines := s.goroutines()
			for _, f := range r.failures {
				s.suffer(f)
			}
			s.checkLeftovers(goroutines)
			s.checkLedger()
		})
	}
}

// suffer causes a failure, repairs it, and waits until the cluster has recovered.
func (s *site) suffer(f failure) {
	leader := s.awaitLeader()
	follower := s.engines[(slices.Index(s.engines, leader)+1)%len(s.engines)]
	targets := map[string]*machine{"leader": leader.machine, "follower": follower.machine, "application": s.application}
	if f.lasts == 0 {
		f.lasts = longOutage
	}
	began := time.Now()
	s.t.Logf("%s: silencing %s; the leader is %s", began.Format(time.TimeOnly), f.name, leader.name)
	for _, match := range f.drop {
		s.network.drop(untilRepair, os.Expand(match, func(name string) string { return targets[name].ip }))
	}
	hung := map[string]*engine{"leader": leader, "follower": follower}[f.hangDisk]
	if hung != nil {
		hung.disk.Slow(f.lasts)
	}

	leaders, hasResumed, worksAgain := []string{leader.name}, f.stopsWork, s.newWork()
	s.await("work during the failure", f.lasts+recoveryTime, func() error {
		if now, err := s.leader(); err == nil && now.name != leaders[len(leaders)-1] {
			leaders = append(leaders, now.name)
		}
		if !hasResumed {
			if err := worksAgain(); err != nil {
				return err
			}
			hasResumed = true
			s.t.Logf("new jobs have finished after %.1f s", time.Since(began).Seconds())
		}
		if time.Since(began) < f.lasts {
			return fmt.Errorf("the failure lasts %v", f.lasts)
		}
		return nil
	})
	if !f.stopsWork {
		if len(leaders)-1 > f.handovers {
			s.t.Errorf("the leaders were %v, want at most %d handovers", leaders, f.handovers)
		}
		s.awaitWork()
		if !f.stopsNewPrograms {
			s.application.run(program("heddle"), "submit", "note", "--queue", "unserved")
		}
	}

	s.network.repair()
	if hung != nil {
		hung.disk.Slow(0)
	}
	if hung == leader && !leader.process.Alive() {
		s.startEngine(leader) // as its service manager would
	}
	s.awaitLeader()
	s.awaitWork()
	s.t.Logf("recovered after %.1f s, with %d Postgres sessions", time.Since(began).Seconds(), s.sessions())
}

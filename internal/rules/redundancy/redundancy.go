// Package redundancy calculates how many more engines a cluster can lose. The engine and the command line share it, so
// that the status and the metrics agree. It starts no goroutines.
package redundancy

import (
	"fmt"
	"strings"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// ContactTimeout is how long a Raft node may leave the leader's heartbeats unanswered and still count as reachable.
const ContactTimeout = 3 * time.Second

// OnlyEngine describes a cluster of one engine in discovery mode. That may be intended, or the others may have died,
// since discovery mode forgets a silent engine after a minute.
const OnlyEngine = "only one engine is running, so no other can take over"

// Report describes the redundancy of a cluster.
type Report struct {
	// Spare is how many more engines can fail before jobs stop.
	Spare int
	// Warning names the unhealthy engines, and says what the cluster can still lose. It is empty for a healthy cluster
	// that can lose an engine, and for a cluster of one.
	Warning string
}

// Of evaluates a status for which all members were asked. It returns the zero Report if no leader is dispatching jobs.
func Of(status *heddlev1.ClusterServiceStatusResponse) Report {
	if !status.GetDispatching() || len(status.GetMembers()) < 2 {
		return Report{}
	}
	var problems []string
	healthy := 0
	for _, m := range status.GetMembers() {
		if problem := problemOf(m, status); problem != "" {
			problems = append(problems, "engine "+m.GetId()+" "+problem)
		} else if status.GetDiscover() || m.GetSuffrage() == heddlev1.Suffrage_SUFFRAGE_VOTER {
			healthy++
		}
	}
	needed := int(status.GetQuorum())
	if status.GetDiscover() {
		needed = 1
	}
	spare := max(healthy-needed, 0)
	switch {
	case spare == 0 && len(problems) == 0:
		problems = append(problems, "the cluster has fewer than three voters, so it cannot lose one")
	case spare == 0:
		problems = append(problems, "the cluster cannot lose another engine")
	case len(problems) > 0:
		problems = append(problems, fmt.Sprintf("the cluster can lose %d more", spare))
	}
	return Report{Spare: spare, Warning: strings.Join(problems, "; ")}
}

// problemOf says why the cluster cannot rely on a member. It is empty if it can.
func problemOf(m *heddlev1.Member, status *heddlev1.ClusterServiceStatusResponse) string {
	switch {
	case m.GetLeader():
		return ""
	case m.GetState() == "":
		return "does not respond"
	case m.GetLonely(), !status.GetDiscover() && m.GetLastContact().AsDuration() >= ContactTimeout:
		return "has no contact with the leader"
	case m.GetTrouble() != "" && !strings.HasSuffix(TroubleOfLeader(status), m.GetTrouble()): // a shared problem, as with Postgres, is not this member's
		return "has a problem (" + m.GetTrouble() + ")"
	}
	return ""
}

// TroubleOfLeader returns the problem that the leader reports, or "".
func TroubleOfLeader(status *heddlev1.ClusterServiceStatusResponse) string {
	for _, m := range status.GetMembers() {
		if m.GetLeader() {
			return m.GetTrouble()
		}
	}
	return ""
}

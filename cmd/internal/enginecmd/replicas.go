package enginecmd

import (
	"cmp"
	"fmt"
	"text/tabwriter"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// showReplicas prints engines that find each other.
func (p program) showReplicas(s *heddlev1.ClusterServiceStatusResponse) error {
	fmt.Fprintf(p.out, "%d engines in discovery mode, leader %s\n%d sessions, %d leases\n\n",
		len(s.GetMembers()), cmp.Or(s.GetLeader(), "unknown"), s.GetSessions(), s.GetLeases())
	w := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ENGINE\tADDRESS\tVERSION\tAGE\t")
	for _, m := range s.GetMembers() {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", m.GetId(), m.GetAddress(), cmp.Or(m.GetVersion(), "?"), age(m), place(m))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	p.showNotes(s)
	return nil
}

// place is what matters of a replica.
func place(m *heddlev1.Member) string {
	switch {
	case m.GetState() == "":
		return "does not answer"
	case m.GetLeader() && m.GetTrouble() != "":
		return "leads; " + m.GetTrouble()
	case m.GetLeader():
		return "leads"
	case m.GetLonely():
		return "does not reach the leader"
	}
	return m.GetTrouble()
}

func age(m *heddlev1.Member) string {
	d := max(time.Since(m.GetStartedAt().AsTime()), 0)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

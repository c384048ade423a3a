package enginecmd

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestReplicasStatus(t *testing.T) {
	one := func(id, state string, ago time.Duration) *heddlev1.Member {
		return &heddlev1.Member{Id: id, Address: "10.0.0.1:4000", Version: "1.0", State: state, StartedAt: timestamppb.New(time.Now().Add(-ago))}
	}
	s := &heddlev1.ClusterServiceStatusResponse{
		Discover: true, Node: "web-b", Leader: "web-a", Dispatching: true, Sessions: 5, Leases: 6,
		Members: []*heddlev1.Member{one("web-a", "leader", 50*time.Hour), one("web-b", "follower", 3*time.Hour), one("web-c", "follower", 90*time.Second), one("web-d", "", time.Second)},
	}
	s.Members[0].Leader, s.Members[2].Lonely = true, true
	url := serveShown(t, &shown{status: s})
	code, out, _ := call(nil, "cluster", "status", "--engine", url)
	for _, says := range []string{
		"4 engines find each other in the database, leader web-a",
		"web-a   10.0.0.1:4000  1.0      2d   leads",
		"web-b   10.0.0.1:4000  1.0      3h",
		"web-c   10.0.0.1:4000  1.0      1m   does not reach the leader",
		"web-d   10.0.0.1:4000  1.0      1s   does not answer",
	} {
		if code != 0 || !strings.Contains(out, says) {
			t.Errorf("exit code %d, and %q is not said in:\n%s", code, says, out)
		}
	}
	s.Dispatching, s.Leader = false, ""
	if code, _, err := call(nil, "cluster", "status", "--engine", url); code != 1 || !strings.Contains(err, "no leader is handing out jobs") {
		t.Errorf("without a leader: exit code %d, %s", code, err)
	}
}

// Processes that know nothing but the database go on when the leader is killed.
func TestDiscoverOfProcesses(t *testing.T) {
	dsn := pgtest.DSN(t)
	servers := []*server{}
	for range 3 {
		servers = append(servers, launch(t, "serve", "--postgres", dsn, "--discover", "--discover-listen", "127.0.0.1:0", "--listen", "127.0.0.1:0"))
	}
	status := func(s *server) []string { return []string{"cluster", "status", "--engine", "http://" + s.addr} }
	leader := func(ask *server) (line string) {
		t.Helper()
		awaitOutput(t, 0, "a leader", func(said string) bool {
			for l := range strings.Lines(said) {
				if strings.Contains(l, "leads") {
					line = l
				}
			}
			return strings.Contains(said, "3 engines") && line != ""
		}, status(ask)...)
		return line
	}
	first := leader(servers[1])
	// The one that started first leads.
	servers[0].kill()
	awaitOutput(t, 0, "another leader", func(said string) bool {
		return !strings.Contains(said, first) && strings.Contains(said, "does not answer")
	}, status(servers[1])...)
	for _, s := range servers[1:] {
		c := Dial(t, s.addr)
		worker := c.Work(2, map[string]Handler{"k": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }})
		c.WantThrough(c.Put(Lone("k", "", nil))[0], succeeded)
		worker.Stop()
	}
	for _, s := range servers[1:] {
		s.interrupt()
	}
}

func TestDiscoverFlags(t *testing.T) {
	base := []string{"serve", "--postgres", "postgres://127.0.0.1/db"}
	for _, c := range []struct {
		args []string
		says string
	}{
		{nil, "--discover (or HEDDLE_DISCOVER) or --data-dir (or HEDDLE_DATA_DIR) is required"},
		{[]string{"--discover", "--data-dir", "data"}, `--data-dir: data is set, but so is --discover; engines that find each other keep everything in the database, so leave --data-dir out`},
		{[]string{"--discover", "--peers", "127.0.0.1:1", "--cluster-expect", "1"}, "--cluster-expect: 1 is set, but so is --discover"},
		{[]string{"--data-dir", "data", "--discover-listen", ":1"}, `--discover-listen: ":1" is set, but --discover is not`},
		{[]string{"--discover", "--discover-listen", "here"}, `--discover-listen: "here": missing port in address; use host:port`},
	} {
		if code, _, err := call(nil, append(base[:len(base):len(base)], c.args...)...); code != 1 || !strings.Contains(err, c.says) {
			t.Errorf("%v: exit code %d, want %q in:\n%s", c.args, code, c.says, err)
		}
	}
}

package enginecmd

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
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
		"4 engines in discovery mode, leader web-a",
		"web-a   10.0.0.1:4000  1.0      2d   leads",
		"web-b   10.0.0.1:4000  1.0      3h",
		"web-c   10.0.0.1:4000  1.0      1m   does not reach the leader",
		"web-d   10.0.0.1:4000  1.0      1s   does not answer",
	} {
		if code != 0 || !strings.Contains(out, says) {
			t.Errorf("exit code %d, and %q is not said in:\n%s", code, says, out)
		}
	}
	s.Members = s.Members[:1]
	if code, out, _ := call(nil, "cluster", "status", "--engine", url); code != 0 || !strings.Contains(out, "no other can take over") {
		t.Errorf("with one engine: exit code %d, %s", code, out)
	}
	s.Dispatching, s.Leader = false, ""
	if code, _, err := call(nil, "cluster", "status", "--engine", url); code != 1 || !strings.Contains(err, "no leader is dispatching jobs") {
		t.Errorf("without a leader: exit code %d, %s", code, err)
	}
}

func TestDiscoverFlags(t *testing.T) {
	base := []string{"serve", "--postgres", "postgres://127.0.0.1/db"}
	for _, c := range []struct {
		args []string
		says string
	}{
		{nil, "--discover (or HEDDLE_DISCOVER) or --data-dir (or HEDDLE_DATA_DIR) is required"},
		{[]string{"--discover", "--data-dir", "data"}, `--data-dir: data cannot be combined with --discover; in discovery mode, engines keep all state in the database, so omit --data-dir`},
		{[]string{"--discover", "--peers", "127.0.0.1:1", "--cluster-expect", "1"}, "--cluster-expect: 1 cannot be combined with --discover"},
		{[]string{"--data-dir", "data", "--discover-listen", ":1"}, `--discover-listen: ":1" is set, but --discover is not`},
		{[]string{"--discover", "--discover-listen", "here"}, `--discover-listen: "here": missing port in address; use host:port`},
	} {
		if code, _, err := call(nil, append(base[:len(base):len(base)], c.args...)...); code != 1 || !strings.Contains(err, c.says) {
			t.Errorf("%v: exit code %d, want %q in:\n%s", c.args, code, c.says, err)
		}
	}
}

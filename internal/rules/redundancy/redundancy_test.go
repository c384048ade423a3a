package redundancy

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// statusOf returns a cluster whose members are named for their conditions. The first one leads.
func statusOf(discover bool, members string) *heddlev1.ClusterServiceStatusResponse {
	status := &heddlev1.ClusterServiceStatusResponse{Dispatching: true, Discover: discover}
	var voters int32
	for i, name := range strings.Fields(members) {
		m := &heddlev1.Member{Id: name, Leader: i == 0, State: "follower", Lonely: name == "lonely"}
		if !discover && name != "joining" {
			m.Suffrage = heddlev1.Suffrage_SUFFRAGE_VOTER
			voters++
		}
		switch name {
		case "frozen":
			m.State = ""
		case "quiet":
			m.LastContact = durationpb.New(5 * time.Second)
		case "disk", "postgres":
			m.Trouble = name + " hangs"
		}
		status.Members = append(status.Members, m)
	}
	status.Quorum = voters/2 + 1
	return status
}

func TestOf(t *testing.T) {
	const raft, discovery = false, true
	const noSpare = "; the cluster cannot lose another engine"
	for _, c := range []struct {
		discover bool
		members  string
		want     Report
	}{
		{raft, "a", Report{}},
		{raft, "a b c", Report{Spare: 1}},
		{raft, "postgres postgres postgres", Report{Spare: 1}},
		{raft, "a b joining", Report{0, "the cluster has fewer than three voters, so it cannot lose one"}},
		{raft, "a b frozen", Report{0, "engine frozen does not respond" + noSpare}},
		{raft, "a b quiet", Report{0, "engine quiet has no contact with the leader" + noSpare}},
		{raft, "a b disk", Report{0, "engine disk has a problem (disk hangs)" + noSpare}},
		{raft, "a b c d frozen", Report{1, "engine frozen does not respond; the cluster can lose 1 more"}},
		{discovery, "a", Report{}},
		{discovery, "a b quiet", Report{Spare: 2}},
		{discovery, "a frozen", Report{0, "engine frozen does not respond" + noSpare}},
		{discovery, "a lonely", Report{0, "engine lonely has no contact with the leader" + noSpare}},
	} {
		if got := Of(statusOf(c.discover, c.members)); got != c.want {
			t.Errorf("%s (discovery mode: %v): got %+v, want %+v", c.members, c.discover, got, c.want)
		}
	}
}

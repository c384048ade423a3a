package upgrade

import (
	"fmt"
	"maps"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The release that has parked the recorded flows did not store where they stand.
func TestTheLeaderWorksOutWhereRecordedFlowsStand(t *testing.T) {
	t.Parallel()
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{startOnRecording(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	want := map[string]string{
		"child": "echo job", "nested": "play job", "approval": "allowed approval", "first": "signal wins first", "receive": "released message",
		"step between retries": "flaky failing", "undoing": "undo: echo job", "not begun": " worker",
	}
	await.NoError(t, "the flows say where they stand", func() error {
		got := map[string]string{}
		for job, err := range client.Jobs(t.Context(), heddle.JobFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			if at := job.Standing; at != nil && want[job.Unique] != "" {
				got[job.Unique] = fmt.Sprint(map[bool]string{true: "undo: "}[at.Undoing], at.Call, " ", at.WaitingFor)
			}
		}
		if !maps.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

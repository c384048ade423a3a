package smoke

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// The leader of three nodes is killed while jobs are running. Every job still runs exactly once.
func TestLeaderIsKilled(t *testing.T) {
	t.Parallel()
	dsn, addrs := enginetest.Database(t), porttest.Addrs(t, 3)
	processes := map[string]*os.Process{}
	for i, id := range []string{"a", "b", "c"} {
		processes[id] = startNode(t, nodeConfig{ID: id, Listen: addrs[i], Peers: addrs, Postgres: dsn, DataDir: t.TempDir()})
	}
	awaitLeader(t, addrs)

	const jobs, slots = 20, 4
	var runs [jobs]atomic.Int32
	var started atomic.Int32
	killed := make(chan struct{})
	work := heddle.NewKind[int, heddle.None]("work")
	client := newClient(t, addrs...)
	worker := heddle.NewWorker(client, heddle.WorkerConfig{Slots: slots})
	work.Do(worker, func(ctx context.Context, n int) error {
		runs[n].Add(1)
		started.Add(1)
		select {
		case <-killed:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	runWorker(t, worker)
	wf := heddle.NewWorkflow("failover")
	for n := range jobs {
		wf.Add(work.Job(n))
	}
	run := submit(t, client, wf)
	await.Until(t, "the worker's slots are full", func() bool { return started.Load() == slots })

	if err := processes[awaitLeader(t, addrs)].Kill(); err != nil {
		t.Fatal(err)
	}
	close(killed)
	wantOutcome(t, run, "", heddle.Succeeded)
	for n := range runs {
		if got := runs[n].Load(); got != 1 {
			t.Errorf("job %d has run %d times", n, got)
		}
	}
}

// awaitLeader waits until a node is dispatching and all nodes can vote, and returns that node's id.
func awaitLeader(t *testing.T, addrs []string) (id string) {
	t.Helper()
	var clients []*enginetest.Client
	for _, addr := range addrs {
		clients = append(clients, enginetest.Dial(t, addr))
	}
	await.Until(t, "the cluster has a leader and three voters", func() bool {
		for _, client := range clients {
			status, err := client.Cluster.Status(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{Here: true}))
			if err != nil || !status.Msg.GetDispatching() {
				continue
			}
			voters := 0
			for _, member := range status.Msg.GetMembers() {
				if member.GetSuffrage() == heddlev1.Suffrage_SUFFRAGE_VOTER {
					voters++
				}
			}
			id = status.Msg.GetNode()
			return voters == len(addrs)
		}
		return false
	})
	return id
}

// nodeEnv makes the test binary run an engine instead of the tests. Its value is a nodeConfig in JSON.
const nodeEnv = "SMOKE_TEST_NODE"

type nodeConfig struct {
	ID, Listen, Postgres, DataDir string
	Peers                         []string
}

// startNode runs an engine in a process of its own, so that the test can kill it.
func startNode(t *testing.T, node nodeConfig) *os.Process {
	t.Helper()
	encoded, err := json.Marshal(node)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), nodeEnv+"="+string(encoded)), t.Output()
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // the test may have killed it already
		_ = cmd.Wait()         // reports the kill
	})
	return cmd.Process
}

// runNode runs an engine until standard input is closed, so it does not outlive a test that crashes.
func runNode(encoded string) error {
	var node nodeConfig
	if err := json.Unmarshal([]byte(encoded), &node); err != nil {
		return err
	}
	config := embedded.Config(node.Postgres)
	config.Ephemeral, config.DataDir = false, node.DataDir
	config.NodeID, config.Listen, config.Peers, config.ClusterExpect = node.ID, node.Listen, node.Peers, len(node.Peers)
	e, err := engine.New(config)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	return e.Run(ctx)
}

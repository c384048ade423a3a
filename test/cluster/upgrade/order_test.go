package upgrade

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/schema"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/rig"
)

const (
	commitOf070        = "486e7ed5"
	lastMigrationOf070 = 57
)

// An engine of release 0.7.0 never starts a job that waits for upstream work. No such job may be left behind by a
// rolling upgrade, whichever engine leads, or by a downgrade.
func TestRepairsAcrossAnUpgradeAndADowngrade(t *testing.T) {
	rounds.Long(t)
	newEngine, oldEngine := harness.Program(t, "cmd/engine"), filepath.Join(harness.Release(t, commitOf070), "engine")
	c := startRepairCluster(t, oldEngine)
	storedByOld, repairedByOld := c.failedRun(), c.failedRun()
	c.retryPaused(repairedByOld)

	c.restart(c.Nodes[0], newEngine)
	for _, leaders := range [][2]*rig.Node{{c.Nodes[0], c.Nodes[1]}, {c.Nodes[1], c.Nodes[0]}} {
		c.makeLeader(leaders[0])
		run := c.failedRun()
		c.retryPaused(run)
		c.makeLeader(leaders[1])
		c.finish(run)
	}

	c.restart(c.Nodes[1], newEngine)
	c.restart(c.Nodes[2], newEngine)
	c.finish(repairedByOld)
	await.Until(t, "the new rules are in use", func() bool {
		probe := c.failedRun()
		c.retryPaused(probe)
		defer c.finish(probe)
		return c.downgradeObstacle() != nil
	})
	c.retryPaused(storedByOld)
	if c.downgradeObstacle() == nil {
		t.Error("a downgrade is allowed while a job waits for upstream work")
	}
	c.finish(storedByOld)
	for path, want := range map[string]heddle.Outcome{"report": heddle.Succeeded, "rollback": heddle.Skipped} {
		if got, err := storedByOld.Wait(t.Context(), path); err != nil || got != want {
			t.Errorf("the %s has ended as %v, want %v: %v", path, got, want, err)
		}
	}

	storedByNew := c.failedRun()
	c.downgrade(oldEngine)
	c.retryPaused(storedByNew)
	c.finish(storedByNew)
	_, err := storedByOld.Rerun(t.Context(), "deploy") // it has a job that was skipped as obsolete
	c.ok(err)
	c.finish(storedByOld)
}

// repairCluster is three engine processes. A worker runs only during work.
type repairCluster struct {
	*rig.Cluster
	t      *testing.T
	client *heddle.Client
}

var task = heddle.NewKind[heddle.None, heddle.None]("task")

func startRepairCluster(t *testing.T, program string) *repairCluster {
	c := &repairCluster{t: t, Cluster: &rig.Cluster{
		Dir: t.TempDir(), Postgres: pgtest.DSN(t), Net: rig.NewNetwork(), TTL: 30 * time.Second, Direct: true, Migrate: true,
	}}
	t.Cleanup(c.Net.Close)
	t.Cleanup(func() { c.ok(c.Close()) })
	c.ok(c.Found(3))
	c.startAll(program)
	quiet := slog.New(slog.DiscardHandler)
	var err error
	c.client, err = heddle.NewClient(heddle.ClientConfig{Addrs: c.URLs(), RetryFor: await.Patience, Logger: quiet})
	c.ok(err)
	t.Cleanup(c.client.Close)
	return c
}

func (c *repairCluster) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *repairCluster) startAll(program string) {
	for _, node := range c.Nodes {
		node.Program = program
	}
	_, err := c.StartAll(c.t.Context())
	c.ok(err)
	for _, node := range c.Nodes {
		c.ok(c.AwaitMember(c.t.Context(), node))
	}
}

func (c *repairCluster) stop(node *rig.Node) {
	_, err := node.Process().Terminate(await.Patience)
	c.ok(err)
}

func (c *repairCluster) restart(node *rig.Node, program string) {
	c.stop(node)
	node.Program = program
	c.ok(c.Start(node))
	c.ok(c.AwaitMember(c.t.Context(), node))
}

func (c *repairCluster) makeLeader(node *rig.Node) {
	await.Until(c.t, node.ID+" leads", func() bool {
		leader, err := c.AwaitLeader(c.t.Context(), nil)
		c.ok(err)
		if leader != node {
			c.t.Logf("transfer from %s to %s: %v", leader.ID, node.ID, c.TransferTo(c.t.Context(), leader, node.ID))
		}
		return leader == node
	})
}

func (c *repairCluster) migrationsSince070() int {
	all, err := schema.Migrations()
	c.ok(err)
	return len(all) - lastMigrationOf070
}

func (c *repairCluster) downgradeObstacle() error {
	preview, err := schema.PreviewDown(c.t.Context(), c.Postgres, "", c.migrationsSince070())
	c.ok(err)
	return preview.Forbidden
}

func (c *repairCluster) downgrade(program string) {
	for _, node := range c.Nodes {
		c.stop(node)
	}
	await.Until(c.t, "Postgres has closed the engines' sessions", func() bool {
		preview, err := schema.PreviewDown(c.t.Context(), c.Postgres, "", 0)
		c.ok(err)
		return preview.Connections == 0
	})
	_, err := schema.Down(c.t.Context(), c.Postgres, "", c.migrationsSince070())
	c.ok(err)
	c.startAll(program)
}

// failedRun returns a run in which a deploy, its report and its rollback have failed.
func (c *repairCluster) failedRun() *heddle.Run {
	wf := heddle.NewWorkflow("release")
	add := func(name string) *heddle.Node { return wf.Add(task.Job(heddle.None{}, heddle.JobOptions{Name: name})) }
	deploy := add("deploy")
	add("report").After(deploy.On(heddle.Finished))
	add("rollback").After(deploy.On(heddle.Failed))
	run, err := c.client.Submit(c.t.Context(), wf)
	c.ok(err)
	c.work(run, heddle.NoRetry(errors.New("the server is down")), heddle.Failed)
	return run
}

func (c *repairCluster) retryPaused(run *heddle.Run) {
	_, err := run.Retry(c.t.Context(), heddle.RetryOptions{})
	c.ok(err)
	c.ok(run.Pause(c.t.Context()))
}

func (c *repairCluster) finish(run *heddle.Run) {
	c.ok(run.Resume(c.t.Context()))
	c.work(run, nil, heddle.Succeeded)
}

// work runs a worker whose jobs return result, until a run has finished.
func (c *repairCluster) work(run *heddle.Run, result error, want heddle.Outcome) {
	ctx, cancel := context.WithTimeout(c.t.Context(), await.Patience)
	worker := heddle.NewWorker(c.client, heddle.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	task.Do(worker, func(context.Context, heddle.None) error { return result })
	stopped := make(chan error, 1)
	go func() { stopped <- worker.Run(ctx) }()
	got, err := run.Wait(ctx)
	cancel()
	<-stopped
	if err != nil || got != want {
		c.t.Fatalf("the run has ended as %v, want %v: %v", got, want, err)
	}
}

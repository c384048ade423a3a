package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/examples/internal/local"
)

// node is one engine in the cluster. Its process can be killed and restarted.
type node struct {
	id, addr, dir, log string
	process            *exec.Cmd
}

// cluster is three nodes with their Postgres.
type cluster struct {
	postgres *local.Local
	nodes    []*node
	discover bool
}

// engineMain runs an engine process. Its arguments are the node ID, the node's address and the database address.
// Except in discovery mode, they are followed by the node's data directory and the addresses of all nodes.
func engineMain(ctx context.Context, args []string) error {
	if len(args) != 3 && len(args) != 5 {
		return errors.New("usage: ha engine ID ADDRESS POSTGRES [DIRECTORY PEERS]")
	}
	cfg := engine.DefaultConfig()
	cfg.NodeID, cfg.Listen, cfg.Postgres = args[0], args[1], args[2]
	if len(args) == 3 {
		cfg.Discover, cfg.DiscoverListen = true, "127.0.0.1:0" // on this machine only
	} else {
		cfg.DataDir, cfg.Peers, cfg.ClusterExpect = args[3], strings.Split(args[4], ","), 3
	}
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	e, err := engine.New(cfg)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		io.Copy(io.Discard, os.Stdin) // blocks until the parent process exits
		stop()
	}()
	return e.Run(ctx)
}

// open starts the cluster and waits until it has a leader.
func open(ctx context.Context, dir string, discover bool) (c *cluster, err error) {
	c = &cluster{discover: discover}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	c.postgres, err = local.Postgres(ctx)
	if err != nil {
		return c, err
	}
	for _, id := range []string{"node1", "node2", "node3"} {
		addr, err := c.freeAddr()
		if err != nil {
			return c, err
		}
		c.nodes = append(c.nodes, &node{id: id, addr: addr, dir: filepath.Join(dir, id), log: filepath.Join(dir, id+".log")})
	}
	for _, n := range c.nodes {
		if err := c.start(n); err != nil {
			return c, err
		}
	}
	_, err = c.leader(ctx)
	return c, err
}

// start starts the process of a node.
func (c *cluster) start(n *node) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	args := []string{"engine", n.id, n.addr, c.postgres.DSN}
	if !c.discover {
		var peers []string
		for _, peer := range c.nodes {
			peers = append(peers, peer.addr)
		}
		args = append(args, n.dir, strings.Join(peers, ","))
	}
	n.process = exec.Command(self, args...)
	n.process.Stderr = log
	if _, err := n.process.StdinPipe(); err != nil {
		return err
	}
	return n.process.Start()
}

// kill kills a node's process to simulate a crash.
func (n *node) kill() error {
	err := n.process.Process.Kill()
	_ = n.process.Wait() // it says that the process was killed
	return err
}

// stop shuts down a node's process gracefully, and waits for it to exit.
func (n *node) stop() error {
	if n.process == nil || n.process.ProcessState != nil {
		return nil
	}
	if err := n.process.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	if err := n.process.Wait(); err != nil {
		return fmt.Errorf("%s: %w; see %s", n.id, err, n.log)
	}
	return nil
}

func (c *cluster) urls() []string {
	var urls []string
	for _, n := range c.nodes {
		urls = append(urls, "http://"+n.addr)
	}
	return urls
}

// leads reports whether a node is the leader, and whether it knows of a leader.
func (n *node) leads(ctx context.Context) (leads, member bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ask, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.addr+"/heddle.v1.ClusterService/Status", strings.NewReader(`{"here": true}`))
	if err != nil {
		return false, false
	}
	ask.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(ask)
	if err != nil {
		return false, false // the node is down or frozen
	}
	defer answer.Body.Close()
	var status struct {
		State, Leader string
		Dispatching   bool
	}
	err = json.NewDecoder(answer.Body).Decode(&status)
	return err == nil && status.State == "leader" && status.Dispatching, err == nil && status.Leader != ""
}

// leader waits until a leader is dispatching jobs.
func (c *cluster) leader(ctx context.Context) (leader *node, err error) {
	err = until(ctx, "no node leads", func(ctx context.Context) bool {
		for _, n := range c.nodes {
			if leads, _ := n.leads(ctx); leads {
				leader = n
				return true
			}
		}
		return false
	})
	return leader, err
}

// until polls a condition for up to a minute.
func until(ctx context.Context, otherwise string, holds func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !holds(ctx) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", otherwise, ctx.Err())
		}
	}
	return nil
}

func (c *cluster) close() error {
	var errs []error
	for _, n := range c.nodes {
		errs = append(errs, n.stop())
	}
	if c.postgres != nil {
		errs = append(errs, c.postgres.Stop())
	}
	return errors.Join(errs...)
}

// freeAddr picks a loopback port that no other node has. It is below the ephemeral range, so that no outgoing
// connection takes the port while its node is down.
func (c *cluster) freeAddr() (string, error) {
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", 20_000+rand.IntN(10_000))
		if slices.ContainsFunc(c.nodes, func(n *node) bool { return n.addr == addr }) {
			continue
		}
		if l, err := net.Listen("tcp", addr); err == nil {
			return addr, l.Close()
		}
	}
	return "", errors.New("no free port")
}

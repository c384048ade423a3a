package rig

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
)

// Cluster is engine nodes that form one cluster. The tables must be there.
type Cluster struct {
	// Dir is where nodes keep their data and logs, Postgres the database.
	Dir, Postgres string
	Net           *Network
	// TTL of the sessions.
	TTL time.Duration
	// Discover has the nodes find each other in the database.
	Discover bool
	// Adopt has them take the database from another cluster.
	Adopt bool
	// Direct leaves out the proxies and the disks that can be slow. That saves much CPU time, but only processes can be hurt.
	Direct bool
	// Migrate has them update the tables when they start.
	Migrate bool
	// Retention is that of runs and of the audit. If 0, the defaults apply.
	Retention time.Duration
	// Anonymous is the role of callers behind an HTTP proxy. A Node.Program always makes them admins.
	Anonymous engine.Role

	Nodes []*Node
	http  *http.Client
}

// Node is one engine node: a process at a time, an address for ever.
type Node struct {
	ID     string
	Listen string
	// Disk of the node, which can be slow; nil: this system cannot have one.
	Disk *Disk
	// Program is the path of the program "engine" that Start runs. If empty, the test binary plays the engine.
	Program string

	address string // of its proxy, if it has one
	members string // where replicas call it, if they find each other

	mu      sync.Mutex
	process *Process
}

// Process is the present one; nil before the first. It is not alive after a
// Kill, until the next Start.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// URL is where everybody finds the node: at its proxy, if it has one.
func (n *Node) URL() string { return "http://" + n.address }

// Found makes the nodes of a cluster; none is started yet.
func (c *Cluster) Found(nodes int) error {
	c.http = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for i := range nodes {
		listen, err := c.Net.reserveAddr()
		if err != nil {
			return err
		}
		n := &Node{ID: fmt.Sprintf("node%d", i+1), Listen: listen, address: listen}
		c.Nodes = append(c.Nodes, n)
		if c.Direct {
			continue
		}
		if disk, err := NewDisk(); err == nil {
			n.Disk = disk
		}
		proxy, err := c.Net.Proxy(n.ID, listen)
		if err != nil {
			return err
		}
		n.address = proxy.Addr()
	}
	return nil
}

// URLs of all nodes.
func (c *Cluster) URLs() []string {
	urls := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		urls[i] = n.URL()
	}
	return urls
}

// Start starts the process of a node.
func (c *Cluster) Start(n *Node) error {
	config := EngineConfig{Postgres: c.Postgres, Listen: n.Listen, TTL: c.TTL, ID: n.ID, Advertise: n.address, SkipMigrate: !c.Migrate, Adopt: c.Adopt, Retention: c.Retention, Anonymous: c.Anonymous}
	if c.Discover {
		config.Discover = n.members
	} else {
		config.Dir = filepath.Join(c.Dir, n.ID)
		for _, peer := range c.Nodes {
			config.Peers = append(config.Peers, peer.address)
		}
	}
	p, err := n.launch(config, filepath.Join(c.Dir, n.ID+".log"))
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.process = p
	n.mu.Unlock()
	c.Net.Know(p.Pid(), n.ID)
	return nil
}

func (n *Node) launch(config EngineConfig, log string) (*Process, error) {
	if n.Program == "" {
		return Play(EnginePart, n.ID, log, config, n.Disk)
	}
	return Start(Program{Name: n.ID, Path: n.Program, Args: config.commandLine(), Log: log})
}

// StartAll starts all nodes and waits until one dispatches.
func (c *Cluster) StartAll(ctx context.Context) (*Node, error) {
	if c.Discover && c.Nodes[0].members == "" {
		if err := c.leadReplicas(ctx); err != nil {
			return nil, err
		}
	}
	for _, n := range c.Nodes {
		if err := c.Start(n); err != nil {
			return nil, err
		}
	}
	return c.AwaitLeader(ctx, nil)
}

// Status is what a node says of itself, past the proxy.
func (c *Cluster) Status(ctx context.Context, n *Node) (*heddlev1.ClusterServiceStatusResponse, error) {
	return c.statusWithin(ctx, n, quickStatus)
}

// Trouble returns the problem that a node reports, or why its status cannot be read. Unlike Status, it waits long enough
// for a node that cannot reach Postgres.
func (c *Cluster) Trouble(ctx context.Context, n *Node) string {
	status, err := c.statusWithin(ctx, n, patientStatus)
	if err != nil {
		return err.Error()
	}
	return status.GetTrouble()
}

// A node asks Postgres before it tells its status, which may take it two seconds. Most questions do not wait that
// long, because a frozen node would hold them up.
const (
	quickStatus   = time.Second
	patientStatus = 4 * time.Second
)

func (c *Cluster) statusWithin(ctx context.Context, n *Node, limit time.Duration) (*heddlev1.ClusterServiceStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	client := heddlev1connect.NewClusterServiceClient(c.http, "http://"+n.Listen)
	res, err := client.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{Here: true}))
	if err != nil {
		return nil, fmt.Errorf("status of %s: %w", n.ID, err)
	}
	return res.Msg, nil
}

// Leader is the node that dispatches, by its own word; of several the one of
// the latest term. Nil: none.
func (c *Cluster) Leader(ctx context.Context) *Node {
	leader, _ := c.findLeader(ctx, quickStatus)
	return leader
}

// findLeader is Leader with a time limit for each node. It also returns what each node has answered.
func (c *Cluster) findLeader(ctx context.Context, limit time.Duration) (leader *Node, answers []string) {
	statuses := make([]*heddlev1.ClusterServiceStatusResponse, len(c.Nodes))
	answers = make([]string, len(c.Nodes))
	var asking sync.WaitGroup
	for i, n := range c.Nodes {
		if !n.Process().Alive() {
			answers[i] = n.ID + " is not running"
			continue
		}
		asking.Go(func() {
			status, err := c.statusWithin(ctx, n, limit)
			statuses[i] = status
			answers[i] = fmt.Sprintf("%s is %q in term %d (dispatching: %v, trouble: %q, error: %v)",
				n.ID, status.GetState(), status.GetTerm(), status.GetDispatching(), status.GetTrouble(), err)
		})
	}
	asking.Wait()
	var latestTerm uint64
	for i, status := range statuses {
		if status.GetState() == "leader" && status.GetDispatching() && (leader == nil || status.GetTerm() > latestTerm) {
			leader, latestTerm = c.Nodes[i], status.GetTerm()
		}
	}
	return leader, answers
}

// AwaitLeader waits until another node than not dispatches.
func (c *Cluster) AwaitLeader(ctx context.Context, not *Node) (*Node, error) {
	const quickFor = 5 * time.Second
	began := time.Now()
	var leader *Node
	var answers []string
	err := await.Poll(ctx, func() error {
		limit := quickStatus
		if time.Since(began) > quickFor {
			limit = patientStatus
		}
		// The end of ctx does not interrupt the questions, so the error has the real answers.
		leader, answers = c.findLeader(context.WithoutCancel(ctx), limit)
		if leader == nil || leader == not {
			return fmt.Errorf("no node dispatches: %s", strings.Join(answers, "; "))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return leader, nil
}

// AwaitMember waits until a node knows a leader.
func (c *Cluster) AwaitMember(ctx context.Context, n *Node) error {
	_, err := c.await(ctx, n, func(s *heddlev1.ClusterServiceStatusResponse) bool { return s.GetLeader() != "" })
	return err
}

// AwaitWell waits until a node knows a leader and suffers from nothing.
func (c *Cluster) AwaitWell(ctx context.Context, n *Node) (*heddlev1.ClusterServiceStatusResponse, error) {
	return c.await(ctx, n, func(s *heddlev1.ClusterServiceStatusResponse) bool {
		return s.GetLeader() != "" && s.GetTrouble() == ""
	})
}

func (c *Cluster) await(ctx context.Context, n *Node, ok func(*heddlev1.ClusterServiceStatusResponse) bool) (*heddlev1.ClusterServiceStatusResponse, error) {
	var last *heddlev1.ClusterServiceStatusResponse
	err := await.Poll(ctx, func() error {
		if s, err := c.statusWithin(ctx, n, patientStatus); err == nil {
			last = s
			if ok(s) {
				return nil
			}
		}
		return fmt.Errorf("%s is not well: its leader is %q, its trouble %q", n.ID, last.GetLeader(), last.GetTrouble())
	})
	if err != nil {
		return nil, err
	}
	return last, nil
}

// Transfer hands the leadership to another node.
func (c *Cluster) Transfer(ctx context.Context, by *Node) error { return c.TransferTo(ctx, by, "") }

// TransferTo hands the leadership to the node with this id, or to any other if the id is empty.
func (c *Cluster) TransferTo(ctx context.Context, by *Node, id string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	client := heddlev1connect.NewClusterServiceClient(c.http, "http://"+by.Listen)
	_, err := client.Transfer(ctx, connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: id}))
	return err
}

// Close ends all nodes: first in order, then by force.
func (c *Cluster) Close() error {
	var errs []error
	for _, n := range c.Nodes {
		if p := n.Process(); p.Alive() {
			if code, err := p.Terminate(20 * time.Second); err != nil {
				p.Kill()
				errs = append(errs, err)
			} else if code != 0 {
				errs = append(errs, fmt.Errorf("%s ended with code %d", n.ID, code))
			}
		}
	}
	return errors.Join(errs...)
}

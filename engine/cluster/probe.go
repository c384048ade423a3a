package cluster

import (
	"context"
	"maps"
	"slices"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/network/reach"
	"github.com/heddle-io/heddle/raftsched"
)

// Probes use the same connections as forwarded calls, so they fail when forwarding does.

var _ raftsched.Prober = (*Peers)(nil)

// Probe implements raftsched.Prober.
func (p *Peers) Probe(ctx context.Context, addr string, members []string) (map[string]bool, error) {
	res, err := p.at(p.scheme+addr).Describe(ctx, connect.NewRequest(&heddlev1.PeerServiceDescribeRequest{Probe: members}))
	if err != nil {
		return nil, err
	}
	return res.Msg.GetReached(), nil
}

// Probe implements api.Cluster.
func (c *Cluster) Probe(ctx context.Context, members []string) map[string]bool {
	urls := map[string]string{}
	for _, m := range c.node.Status().Members {
		if m.ID != c.cfg.Node && slices.Contains(members, m.ID) {
			urls[m.ID] = c.way(m.ID, c.peers.scheme+m.RaftAddr)
		}
	}
	return reach.Probe(ctx, slices.Collect(maps.Keys(urls)), c.cfg.Answer, func(ctx context.Context, id string) error {
		return c.call(ctx, urls[id])
	})
}

// ProbedBy implements api.Cluster.
func (c *Cluster) ProbedBy(node string) {
	if c.cfg.ProbedBy != nil {
		c.cfg.ProbedBy(node)
	}
}

// Answers returns nil if this replica can call another one.
func (c *Cluster) Answers(ctx context.Context, node string) error {
	return c.call(ctx, c.way(node, ""))
}

func (c *Cluster) call(ctx context.Context, url string) error {
	_, err := c.peers.at(url).Describe(ctx, connect.NewRequest(&heddlev1.PeerServiceDescribeRequest{Caller: c.cfg.Node}))
	return err
}

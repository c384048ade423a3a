package cluster

import (
	"cmp"
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// reloadKindsTimeout bounds how long a change of the stored defaults waits for another engine.
const reloadKindsTimeout = 5 * time.Second

// ReloadKindsOfOthers asks all other members to read the stored defaults of kinds, and waits for them.
func (c *Cluster) ReloadKindsOfOthers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reloadKindsTimeout)
	defer cancel()
	status := c.node.Status()
	var wg sync.WaitGroup
	for _, m := range status.Members {
		if m.ID == status.Node {
			continue
		}
		wg.Go(func() {
			peer := c.peers.at(c.way(m.ID, cmp.Or(m.APIAddr, c.peers.scheme+m.RaftAddr)))
			if _, err := peer.ReloadKinds(ctx, connect.NewRequest(&heddlev1.PeerServiceReloadKindsRequest{})); err != nil {
				c.log.Warn("a cluster member has not confirmed the new job kind defaults, and will load them later", "member", m.ID, "error", err)
			}
		})
	}
	wg.Wait()
}

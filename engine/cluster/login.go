package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/raftsched"
)

const (
	// loginCheckInterval is the time between two checks of whether the leader's login is refused.
	loginCheckInterval = time.Second
	// refusedChecksBeforeHandover lets the login be tried again first, so that one refusal does not change the leader.
	refusedChecksBeforeHandover = 3
	// memberLoginTimeout leaves a member the time to get past a dead host in its address of Postgres.
	memberLoginTimeout = 8 * time.Second
	// handoverTimeout bounds one transfer of the leadership.
	handoverTimeout = 5 * time.Second
)

// LogIn implements api.Cluster.
func (c *Cluster) LogIn(ctx context.Context) error { return c.pg.LogIn(ctx) }

// watchLogin hands the leadership over while Postgres refuses this engine's login and accepts that of another. It
// runs until ctx ends.
//
// Such a leader could go on over its open connections. But no follower is ready while its leader is not, so a rollout
// with the new password would wait for ever for its first engine.
func (c *Cluster) watchLogin(ctx context.Context) {
	refusedChecks := 0
	for pace.Wait(ctx, nil, loginCheckInterval) {
		if !c.pg.LoginIsRefused() {
			refusedChecks = 0
			continue
		}
		refusedChecks++
		status := c.node.Status()
		if refusedChecks < refusedChecksBeforeHandover || !status.Dispatching {
			continue
		}
		for _, member := range c.membersThatLogIn(ctx, status.Members) {
			if c.handOverTo(ctx, member) {
				break
			}
		}
	}
}

// membersThatLogIn returns the ids of the other members that may lead, and that have just got a new connection.
func (c *Cluster) membersThatLogIn(ctx context.Context, members []raftsched.MemberStatus) []string {
	ctx, cancel := context.WithTimeout(ctx, memberLoginTimeout)
	defer cancel()
	ids := make([]string, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		if m.ID == c.cfg.Node || c.abilities.MayLead(m.Member) != nil {
			continue
		}
		calls.Go(func() {
			peer := c.peers.at(c.way(m.ID, c.peers.scheme+m.RaftAddr))
			res, err := peer.Reach(ctx, connect.NewRequest(&heddlev1.PeerServiceReachRequest{LogIn: true}))
			if err == nil && res.Msg.GetLoggedIn() {
				ids[i] = m.ID
			}
		})
	}
	calls.Wait()
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}

// handOverTo reports whether the member has got the leadership.
func (c *Cluster) handOverTo(ctx context.Context, member string) bool {
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	leader, err := c.node.Transfer(ctx, member)
	if err != nil {
		c.log.Warn("leadership not handed over", "to", member, "error", err)
		return false
	}
	c.log.Warn("leadership handed over", "leader", leader, "reason", "postgres refuses this engine's login")
	return true
}

// Package transport carries Raft's messages between the members of a cluster, and notes which
// members answer. Beside those of Raft's own transport, it starts one goroutine for each
// pipeline. All methods may be called by anyone, at the same time.
package transport

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/internal/disk"
)

// transport is Raft's way to the other members: its own network transport, told
// whom it dials, which notes what answers say of each member.
type transport struct {
	*raft.NetworkTransport
	heard         *Contacts
	retriedWithin time.Duration // how soon a vote must have failed to be asked for again
}

var (
	_ raft.WithPreVote = transport{}
	_ raft.WithClose   = transport{}
)

const (
	pooledConns  = 3
	leastTimeout = time.Second
	timeoutBeats = 4 // heartbeats without which an answer is given up
	// retriedPart of a heartbeat is how soon a vote must have failed to be asked
	// for again: to learn that a connection is dead takes a round trip.
	retriedPart = 5
)

// Network is raftsched.Network.
type Network interface {
	net.Listener
	Dial(id, addr string, timeout time.Duration) (net.Conn, error)
}

// Config of a transport. All fields but Network must be set.
type Config struct {
	// ID and Address of this member.
	ID, Address string
	// Network is nil if there are no other members to talk to.
	Network   Network
	Heartbeat time.Duration
	// Cluster returns the id of this member's cluster, which is zero until it has one.
	Cluster func() uid.Workflow
	Moves   *Moves
	Heard   *Contacts
	Logger  *slog.Logger
}

// Open returns this member's address, its transport, and a function that closes it.
func Open(cfg Config) (raft.ServerAddress, raft.Transport, func() error) {
	if cfg.Network == nil {
		addr, t := raft.NewInmemTransport(raft.ServerAddress(cfg.Address))
		return addr, t, t.Close
	}
	t := transport{heard: cfg.Heard, retriedWithin: cfg.Heartbeat / retriedPart, NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  newWire(cfg),
		MaxPool: pooledConns,
		Timeout: max(leastTimeout, timeoutBeats*cfg.Heartbeat),
		Logger:  disk.QuietLog(cfg.Logger),
	})}
	return t.LocalAddr(), t, t.Close
}

// AppendEntries implements raft.Transport.
func (t transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := t.NetworkTransport.AppendEntries(id, target(id, addr), req, resp)
	switch {
	case err == nil:
		t.heard.answered(id)
		t.heard.appended(id, req, resp)
	case !heartbeat(req):
		t.hold(id)
	}
	return err
}

// hold a failure to replicate to a member until it answers heartbeats again. With
// each failure Raft waits twice as long before it tries again, up to ten seconds:
// so long after a member had come back, no other one could leave.
func (t transport) hold(id raft.ServerID) {
	if answer := t.heard.answer(id); answer != nil {
		<-answer
	}
}

// heartbeat tells those apart from entries and from the news of a commit.
func heartbeat(req *raft.AppendEntriesRequest) bool {
	return len(req.Entries) == 0 && req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0
}

// AppendEntriesPipeline implements raft.Transport.
func (t transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target(id, addr))
	if err != nil {
		return nil, err
	}
	p := &pipeline{AppendPipeline: inner, answers: make(chan raft.AppendFuture), closed: make(chan struct{})}
	go p.relay(func(f raft.AppendFuture) { t.heard.appended(id, f.Request(), f.Response()) })
	return p, nil
}

// InstallSnapshot implements raft.Transport.
func (t transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.NetworkTransport.InstallSnapshot(id, target(id, addr), req, resp, data)
	switch {
	case err != nil:
		t.hold(id)
	case resp.Success:
		t.heard.Note(id, req.LastLogIndex)
	}
	return err
}

// RequestVote implements raft.Transport.
func (t transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.once(func() error { return t.NetworkTransport.RequestVote(id, target(id, addr), req, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.once(func() error { return t.NetworkTransport.RequestPreVote(id, target(id, addr), req, resp) })
}

// TimeoutNow implements raft.Transport.
func (t transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.once(func() error { return t.NetworkTransport.TimeoutNow(id, target(id, addr), req, resp) })
}

// once more: a connection from the pool may have died with the process at its
// other end, and a vote that is not asked for costs an election timeout. Every
// connection in the pool may be such a one. Votes may be asked for twice.
func (t transport) once(call func() error) error {
	begun := time.Now()
	err := call()
	for range pooledConns {
		var remote net.Error
		if err == nil || errors.As(err, &remote) && remote.Timeout() || time.Since(begun) > t.retriedWithin {
			return err
		}
		err = call()
	}
	return err
}

// pipeline shows the answers to its owner before Raft gets them. It takes them
// whether or not Raft still does: Raft stops at the first entry that was refused,
// while its own side of the pipeline waits for room for an answer; neither would
// end, nor would a Shutdown that waits for them.
type pipeline struct {
	raft.AppendPipeline
	answers chan raft.AppendFuture
	closed  chan struct{}
	once    sync.Once
}

func (p *pipeline) relay(note func(raft.AppendFuture)) {
	var waiting []raft.AppendFuture
	for {
		var next raft.AppendFuture
		var answers chan raft.AppendFuture
		if len(waiting) > 0 {
			next, answers = waiting[0], p.answers
		}
		select {
		case f := <-p.AppendPipeline.Consumer():
			if f.Error() == nil {
				note(f)
			}
			waiting = append(waiting, f)
		case answers <- next:
			waiting = waiting[1:]
		case <-p.closed:
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return p.AppendPipeline.Close()
}

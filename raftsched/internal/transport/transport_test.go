package transport

import (
	"context"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/test/await"
)

// stuck is a pipeline's network side whose answers wait to be taken.
type stuck struct {
	room    chan struct{} // of one answer
	answers chan raft.AppendFuture
	closed  chan struct{}
}

type refusal struct {
	raft.AppendFuture
	req raft.AppendEntriesRequest
}

func (refusal) Error() error                          { return nil }
func (r refusal) Request() *raft.AppendEntriesRequest { return &r.req }
func (refusal) Response() *raft.AppendEntriesResponse { return &raft.AppendEntriesResponse{} }
func (s *stuck) Consumer() <-chan raft.AppendFuture   { return s.answers }
func (s *stuck) Close() error                         { close(s.closed); return nil }
func (s *stuck) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	s.room <- struct{}{}
	go func() {
		select {
		case s.answers <- refusal{req: *req}:
		case <-s.closed:
		}
		<-s.room
	}()
	return nil, nil
}

// TestPipelineDoesNotWaitForRaft: Raft takes no more answers after the first
// refusal, while its sender may still be sending. The sender must come back.
func TestPipelineDoesNotWaitForRaft(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	inner := &stuck{room: make(chan struct{}, 1), answers: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p := &pipeline{AppendPipeline: inner, answers: make(chan raft.AppendFuture), closed: make(chan struct{})}
	relayed := make(chan struct{})
	heard := Contacts{}
	go func() {
		defer close(relayed)
		p.relay(func(f raft.AppendFuture) { heard.appended("n2", f.Request(), f.Response()) })
	}()
	sent := make(chan error, 1)
	go func() {
		for range 5 {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, nil); err != nil {
				sent <- err
				return
			}
		}
		sent <- nil
	}()
	first := <-p.Consumer() // then nobody asks
	if first.Response().Success {
		t.Error("not a refusal")
	}
	select {
	case err := <-sent:
		if err != nil {
			t.Error(err)
		}
	case <-ctx.Done():
		t.Fatal("the sender waits for whoever takes the answers")
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	await.Receive(t, "the relay ends", relayed)
	if heard.Of("n2").At.IsZero() {
		t.Error("answers were not noted")
	}
}

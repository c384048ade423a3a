package api

import (
	"context"
	"hash/fnv"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// The pause between two reads of a node's progress is sightRest times as long as a
	// read, however many people are watching.
	progressRestFactor = 10
	// maxCachedNodes are remembered.
	maxCachedNodes = 1000
)

// progressSnapshot is how far a node was.
type progressSnapshot struct {
	response        *heddlev1.ProgressServiceGetResponse
	workflowEndedAt time.Time // of the workflow; zero: it has not
}

// progressCache let all who look at a node share what is read.
type progressCache struct {
	mu       sync.Mutex
	readings map[uid.Job]*pace.Reading[*progressSnapshot]
}

// readingFor returns the reading of a node. If there is none yet, it makes one with read.
func (c *progressCache) readingFor(node uid.Job, read func(context.Context) (*progressSnapshot, error)) *pace.Reading[*progressSnapshot] {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readings == nil || len(c.readings) >= maxCachedNodes {
		c.readings = make(map[uid.Job]*pace.Reading[*progressSnapshot])
	}
	if c.readings[node] == nil {
		c.readings[node] = &pace.Reading[*progressSnapshot]{Read: read, Rest: progressRestFactor}
	}
	return c.readings[node]
}

// sharedSnapshot returns how far a node was after a time, or a moment ago if that is zero.
func (s *progressService) sharedSnapshot(ctx context.Context, id uid.Workflow, node dag.ID, since time.Time) (*progressSnapshot, error) {
	shared := s.cache.readingFor(uid.Job{Workflow: id, Node: int32(node)}, func(ctx context.Context) (*progressSnapshot, error) { return s.readSnapshot(ctx, id, node) })
	if since.IsZero() {
		return shared.Recent(ctx)
	}
	return shared.Since(ctx, since)
}

// readSnapshot reads how far a node is.
func (s *progressService) readSnapshot(ctx context.Context, id uid.Workflow, node dag.ID) (*progressSnapshot, error) {
	out := &progressSnapshot{response: &heddlev1.ProgressServiceGetResponse{}}
	if node == dag.Root {
		w, err := s.workflows.reader.Workflow(ctx, id)
		if err != nil {
			return nil, err
		}
		if w.GetFinishedAt() != nil {
			out.workflowEndedAt = w.GetFinishedAt().AsTime()
		}
		out.response.State, out.response.Jobs = w.GetState(), w.GetJobs()
	} else {
		state, err := s.workflows.reader.NodeState(ctx, id, node)
		if err != nil {
			return nil, err
		}
		out.response.State = state.GetState()
		if _, _, running := s.scheduler.LeaseOf(uid.Job{Workflow: id, Node: int32(node)}); running && !state.GetEnded() {
			out.response.State = heddlev1.State_STATE_RUNNING
		}
	}
	told, err := s.logs.Progress(ctx, id, int32(node))
	if err != nil {
		return nil, err
	}
	out.response.Progress = told
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(out.response)
	if err != nil {
		return nil, err
	}
	hash := fnv.New64a()
	_, _ = hash.Write(text) // it does not fail
	out.response.Seen = strconv.FormatUint(hash.Sum64(), 36)
	return out, nil
}

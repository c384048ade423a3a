package api

import (
	"context"
	"sync"
	"time"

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

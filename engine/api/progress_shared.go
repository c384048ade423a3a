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
	sightRest = 10
	// maxSights are remembered.
	maxSights = 1000
)

// sight is how far a node was.
type sight struct {
	answer *heddlev1.ProgressServiceGetResponse
	ended  time.Time // of the workflow; zero: it has not
}

// sights let all who look at a node share what is read.
type sights struct {
	mu  sync.Mutex
	all map[uid.Job]*pace.Reading[*sight]
}

// of returns the reading of a node. If there is none yet, it makes one with read.
func (s *sights) of(node uid.Job, read func(context.Context) (*sight, error)) *pace.Reading[*sight] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil || len(s.all) >= maxSights {
		s.all = make(map[uid.Job]*pace.Reading[*sight])
	}
	if s.all[node] == nil {
		s.all[node] = &pace.Reading[*sight]{Read: read, Rest: sightRest}
	}
	return s.all[node]
}

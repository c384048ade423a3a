package api

import (
	"context"
	"sync"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// The pause between two reads of a node's progress is lookShare times as long as a
	// read, however many people are watching.
	lookShare = 10
	// lookPause is the longest pause between two reads.
	lookPause = 10 * time.Second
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
	all map[uid.Job]*look
}

func (l *sights) at(node uid.Job) *look {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil || len(l.all) >= maxSights {
		l.all = make(map[uid.Job]*look)
	}
	if l.all[node] == nil {
		l.all[node] = &look{}
	}
	return l.all[node]
}

// look is the newest sight of a node.
type look struct {
	mu           sync.Mutex
	began, until time.Time     // of the last read; the next one must wait until then
	took         time.Duration // how long the last read took
	last         *sight
}

// look returns a sight that was read after a time, or a recent one if that is zero.
func (l *look) look(ctx context.Context, since time.Time, read func() (*sight, error)) (*sight, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wait := time.Until(l.until)
	if l.last != nil && (since.IsZero() && wait > 0 || !since.IsZero() && !l.began.Before(since)) {
		return l.last, nil
	}
	if wait > 0 {
		if err := sleep(ctx, wait); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	seen, err := read()
	if err != nil {
		return nil, err
	}
	// One slow read may be due to a busy database, so the quicker of the last two counts.
	took := time.Since(began)
	pause := min(lookShare*min(took, l.took), lookPause)
	l.began, l.until, l.took, l.last = began, began.Add(took+pause), took, seen
	return seen, nil
}

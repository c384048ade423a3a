package live

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// leaderPollInterval is how often the leader reads which watched workflows have ended. That finds the ends which it
	// has not committed itself.
	leaderPollInterval = 2 * time.Second
	// followerPollInterval is the same for a follower, which learns of changes in no other way. It only has the watchers
	// that came while no leader was known. All others are passed on to the leader.
	followerPollInterval = 500 * time.Millisecond
	// maxWorkflowsPerQuery bounds one such query.
	maxWorkflowsPerQuery = 1000
)

// Watchers tells subscribers of changes of their workflows. Commits of this
// node wake them directly. What another node, or an earlier reign, committed is
// found by one query for all watched workflows together, asked only while
// someone watches. Its one goroutine is Run.
type Watchers struct {
	log        *slog.Logger
	readEnded  func(context.Context, []uid.Workflow) (map[uid.Workflow]dag.Outcome, error)
	isLeader   func() bool
	subscribed chan struct{} // holds a value when the first subscriber comes

	mu   sync.Mutex
	subs map[uid.Workflow]map[*subscriber]struct{}
}

// subscriber has the channels of an api.Subscription.
type subscriber struct {
	touched, ended chan struct{}

	// reply is nil unless the subscriber waits for the reply to message.
	reply   chan model.Reply
	message model.MessageKey
}

// NewWatchers returns Watchers without subscribers. leading reports whether this engine leads. ended reads which of
// some workflows have ended, and is only called by Run.
func NewWatchers(log *slog.Logger, leading func() bool, ended func(context.Context, []uid.Workflow) (map[uid.Workflow]dag.Outcome, error)) *Watchers {
	return &Watchers{log: log, readEnded: ended, isLeader: leading, subscribed: make(chan struct{}, 1), subs: make(map[uid.Workflow]map[*subscriber]struct{})}
}

// Subscribe implements api.Watcher.
func (w *Watchers) Subscribe(id uid.Workflow) api.Subscription {
	return w.subscribe(id, &subscriber{})
}

// SubscribeToMessage implements api.Watcher.
func (w *Watchers) SubscribeToMessage(id uid.Workflow, message model.MessageKey) api.Subscription {
	return w.subscribe(id, &subscriber{reply: make(chan model.Reply, 1), message: message})
}

func (w *Watchers) subscribe(id uid.Workflow, s *subscriber) api.Subscription {
	s.touched = make(chan struct{}, 1)
	s.ended = make(chan struct{}, 1)
	w.mu.Lock()
	if w.subs[id] == nil {
		w.subs[id] = make(map[*subscriber]struct{}, 1)
	}
	w.subs[id][s] = struct{}{}
	w.mu.Unlock()
	pace.Wake(w.subscribed)
	return api.Subscription{Touched: s.touched, Ended: s.ended, Reply: s.reply, Stop: func() { w.unsubscribe(id, s) }}
}

func (w *Watchers) unsubscribe(id uid.Workflow, s *subscriber) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.subs[id], s)
	if len(w.subs[id]) == 0 {
		delete(w.subs, id)
	}
}

// Notify wakes the subscribers of workflows that were touched or have ended.
func (w *Watchers) Notify(touched, ended []uid.Workflow) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.subs) == 0 {
		return
	}
	for _, id := range touched {
		for s := range w.subs[id] {
			pace.Wake(s.touched)
		}
	}
	for _, id := range ended {
		for s := range w.subs[id] {
			pace.Wake(s.touched)
			pace.Wake(s.ended)
		}
	}
}

// NotifyOfLeases wakes the subscribers of workflows in which jobs have started. It leaves out those who wait for a
// reply, since a lease changes no message.
func (w *Watchers) NotifyOfLeases(ids []uid.Workflow) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		for s := range w.subs[id] {
			if s.reply == nil {
				pace.Wake(s.touched)
			}
		}
	}
}

// DeliverReplies gives committed replies to the subscribers who wait for them.
func (w *Watchers) DeliverReplies(replies []model.Reply) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, reply := range replies {
		for s := range w.subs[reply.Run] {
			if s.message != reply.Message {
				continue
			}
			select {
			case s.reply <- reply:
			default: // it has an earlier reply, from before a retry
			}
		}
	}
}

// NotifyAll tells all subscribers that their workflow may have changed. Call it when a change may have been missed.
func (w *Watchers) NotifyAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, subs := range w.subs {
		for s := range subs {
			pace.Wake(s.touched)
		}
	}
}

func (w *Watchers) watched() []uid.Workflow {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids := make([]uid.Workflow, 0, len(w.subs))
	for id := range w.subs {
		ids = append(ids, id)
	}
	return ids
}

// Run polls the database for the ends of watched workflows whenever there are subscribers, until ctx ends.
func (w *Watchers) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.subscribed:
		}
		if !w.poll(ctx) {
			return
		}
	}
}

// poll polls until no subscriber is left, and then returns true. It returns false if ctx ends first.
func (w *Watchers) poll(ctx context.Context) bool {
	tick := time.NewTicker(followerPollInterval)
	defer tick.Stop()
	failing, last := false, time.Now()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
		ids := w.watched()
		if len(ids) == 0 {
			return true
		}
		leading := w.isLeader()
		if leading && time.Since(last) < leaderPollInterval {
			continue
		}
		last = time.Now()
		if !leading {
			w.Notify(ids, nil)
		}
		for len(ids) > 0 {
			n := min(len(ids), maxWorkflowsPerQuery)
			ended, err := w.readEnded(ctx, ids[:n])
			if err != nil {
				if !failing && ctx.Err() == nil {
					w.log.Warn("watched workflows cannot be read", "error", err)
				}
				failing = true
				break
			}
			failing = false
			endedIDs := make([]uid.Workflow, 0, len(ended))
			for id := range ended {
				endedIDs = append(endedIDs, id)
			}
			w.Notify(nil, endedIDs)
			ids = ids[n:]
		}
	}
}

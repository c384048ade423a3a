package lead

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// hintTimeout bounds the sending of one hint. After that time, the leader has found the jobs by itself.
const hintTimeout = 2 * time.Second

// hintSender tells the leader about the jobs that this engine has committed as a follower. A hint only saves time:
// without it, the leader finds the jobs within two seconds (I10).
//
// One hint is sent at a time, and all that arrive meanwhile are merged into the next. So no submission waits for a
// hint, and hints do not pile up.
type hintSender struct {
	leadership   api.Leadership
	sendHint     func(ctx context.Context, leader string, hint api.Hint) error
	applyLocally func(api.Hint) // used if this engine has become the leader meanwhile
	log          *slog.Logger
	wake         chan struct{} // wakes run

	mu      sync.Mutex
	pending pendingHint
}

// pendingHint is the merger of the hints that have not been sent yet.
type pendingHint struct {
	lanes map[dispatch.LanePriority]struct{}
	rest  api.Hint // all fields but Lanes
}

// add merges a hint into the pending one, and wakes run.
func (h *hintSender) add(hint api.Hint) {
	h.mu.Lock()
	if h.pending.lanes == nil {
		h.pending.lanes = make(map[dispatch.LanePriority]struct{})
	}
	for _, lane := range hint.Lanes {
		if len(h.pending.lanes) >= dispatch.MaxHintStreams {
			break // the leader answers a full hint with a scan for all streams
		}
		h.pending.lanes[lane] = struct{}{}
	}
	r := &h.pending.rest
	r.Cascades = r.Cascades || hint.Cascades
	if hint.Expires != 0 && (r.Expires == 0 || hint.Expires < r.Expires) {
		r.Expires = hint.Expires
	}
	h.mu.Unlock()
	pace.Wake(h.wake)
}

// isEmpty reports whether there is nothing to send.
func (h *hintSender) isEmpty() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.pending.lanes) == 0 && !h.pending.rest.Cascades && h.pending.rest.Expires == 0
}

// takePending removes and returns the pending hint.
func (h *hintSender) takePending() api.Hint {
	h.mu.Lock()
	defer h.mu.Unlock()
	hint := h.pending.rest
	for lane := range h.pending.lanes {
		hint.Lanes = append(hint.Lanes, lane)
	}
	h.pending = pendingHint{}
	return hint
}

// run sends the pending hint whenever there is one and a leader is known, until ctx ends.
func (h *hintSender) run(ctx context.Context) {
	for {
		select {
		case <-h.wake:
		case <-ctx.Done():
			return
		}
		for sent := h.isEmpty(); !sent; {
			location, changed := h.leadership.Leader()
			switch {
			case location.Leads:
				h.applyLocally(h.takePending())
				sent = true
			case location.ForwardURL() != "":
				sent = h.sendPending(ctx, location.ForwardURL(), changed)
			default:
				select {
				case <-changed:
				case <-ctx.Done():
					return
				}
			}
		}
	}
}

// sendPending sends the pending hint to the leader at an address, and cancels the call if the leader changes. A
// leader that is stopping may never respond, and the next one needs the hint.
//
// If the call has failed and the leader has changed, sendPending puts the hint back and returns false. A leader that
// stays but cannot be reached is not tried again, since it finds the jobs by itself.
func (h *hintSender) sendPending(ctx context.Context, leader string, changed <-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	hint := h.takePending()
	sendErr := make(chan error, 1)
	go func() { sendErr <- h.sendHint(ctx, leader, hint) }()
	for {
		select {
		case <-changed:
			var location *api.LeaderLocation
			location, changed = h.leadership.Leader()
			if !isRemoteLeader(location, leader) {
				cancel()
			}
		case err := <-sendErr:
			if err == nil {
				return true
			}
			h.log.Debug("cannot notify the leader of newly stored jobs", "leader", leader, "error", err)
			if location, _ := h.leadership.Leader(); isRemoteLeader(location, leader) {
				return true
			}
			h.add(hint)
			return false
		}
	}
}

// isRemoteLeader reports whether location says that another engine leads, at the address leader.
func isRemoteLeader(location *api.LeaderLocation, leader string) bool {
	return !location.Leads && location.ForwardURL() == leader
}

// Hint wakes the dispatcher and the background work for what another engine has committed.
func (l *Leader) Hint(hint api.Hint) {
	l.node.Hint(hint.Lanes)
	l.targets.NoteSubmitted(nil, hint.Lanes)
	if hint.Cascades {
		pace.Wake(l.wakes.cascades)
	}
	l.wakes.noteExpiry(hint.Expires)
}

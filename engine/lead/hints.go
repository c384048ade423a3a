package lead

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

const (
	// hintTimeout bounds one hint: later than that the leader has found the rows by
	// itself.
	hintTimeout = 2 * time.Second
	// maxHintLanes bounds how many lanes are gathered for the next hint; what they
	// are too many for is found by itself as well.
	maxHintLanes = 10_000
)

// hintSender tell the leader of what this node has committed while another one leads.
// They are wake-ups and nothing more: what the leader is not told of, it finds
// within two seconds (I10). One is on its way at a time; what comes meanwhile
// goes with the next one, so that nobody waits for it and none piles up. Its
// goroutine is run, which waits for the one that tells.
type hintSender struct {
	leadership   api.Leadership
	sendHint     func(ctx context.Context, leader string, hint api.Hint) error
	applyLocally func(api.Hint) // this node leads meanwhile
	log          *slog.Logger
	wake         chan struct{} // holds one

	mu      sync.Mutex
	pending pendingHint
}

// pendingHint is a hint that grows.
type pendingHint struct {
	lanes map[dispatch.LanePriority]struct{}
	rest  api.Hint // without lanes
}

// add has the leader told.
func (h *hintSender) add(hint api.Hint) {
	h.mu.Lock()
	if h.pending.lanes == nil {
		h.pending.lanes = make(map[dispatch.LanePriority]struct{})
	}
	for _, lane := range hint.Lanes {
		if len(h.pending.lanes) >= maxHintLanes {
			break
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

// isEmpty: there is nothing to tell.
func (h *hintSender) isEmpty() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.pending.lanes) == 0 && !h.pending.rest.Cascades && h.pending.rest.Expires == 0
}

// takePending gives what was gathered.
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

// run sends until ctx ends.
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

// sendPending tells the leader once, as long as it leads: one that stops may leave the
// call unanswered, while its successor knows nothing of the rows. It reports
// whether that is all there is to do. A leader that stays and cannot be reached
// finds the rows by itself.
func (h *hintSender) sendPending(ctx context.Context, leader string, changed <-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	hint, sendErr := h.takePending(), make(chan error, 1)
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
			h.log.Debug("cannot tell the leader about new rows", "leader", leader, "error", err)
			if location, _ := h.leadership.Leader(); isRemoteLeader(location, leader) {
				return true
			}
			h.add(hint)
			return false
		}
	}
}

// isRemoteLeader: the node at this address is still taken for the leader.
func isRemoteLeader(location *api.LeaderLocation, leader string) bool {
	return !location.Leads && location.ForwardURL() == leader
}

// Hint takes a hint of another node, as the leader.
func (l *Leader) Hint(hint api.Hint) {
	l.node.Hint(hint.Lanes)
	if hint.Cascades {
		pace.Wake(l.wakes.cascades)
	}
	l.wakes.noteExpiry(hint.Expires)
}

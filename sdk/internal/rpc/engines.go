package rpc

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/protocol/header"
)

// Engines are the engines that a client knows: those in its configuration, and those that it has learned of
// from responses. Each of them takes any call. So one working address is enough to find the
// others, and the client goes on when that one fails.
type Engines struct {
	newEngine  func(addr string) *Engine
	Configured []*Engine
	// Current is the engine for calls that need not go straight to the leader.
	Current atomic.Pointer[Engine]

	mu            sync.Mutex
	learned       []*Engine // the members that are not among Configured
	membersHeader string    // the header from which learned was made
	byAddress     map[string]*Engine
}

// These say how long calls avoid an engine that could not be reached. The time doubles with each further
// failure, since it may be an engine that only other engines can reach.
const (
	// AvoidAfterRefusal is short, because a refused connection costs no time, and a restarting engine is soon back.
	AvoidAfterRefusal = 250 * time.Millisecond
	AvoidAfterSilence = 5 * time.Second
	MaxAvoidTime      = time.Minute
)

// NewEngines returns the engines at the configured addresses, of which there must be at least one.
// newEngine is called once for each address, also for those that are learned later.
func NewEngines(configured []string, newEngine func(addr string) *Engine) *Engines {
	es := &Engines{newEngine: newEngine, byAddress: make(map[string]*Engine)}
	for _, addr := range configured {
		if e := es.ByAddress(addr); !slices.Contains(es.Configured, e) {
			es.Configured = append(es.Configured, e)
		}
	}
	es.Current.Store(es.Configured[0])
	return es
}

// ByAddress returns the engine at an address, and makes it if it is new.
func (es *Engines) ByAddress(addr string) *Engine {
	addr = strings.TrimRight(addr, "/")
	es.mu.Lock()
	defer es.mu.Unlock()
	e := es.byAddress[addr]
	if e == nil {
		e = es.newEngine(addr)
		es.byAddress[addr] = e
	}
	return e
}

// Count returns how many engines are known.
func (es *Engines) Count() int {
	es.mu.Lock()
	defer es.mu.Unlock()
	return len(es.Configured) + len(es.learned)
}

// Next returns the engine to try after e. The engines take turns, those that are configured or have responded first.
// It skips those that are avoided, unless all are.
//
// A learned address may be one that only a proxy can reach, and each try there uses up seconds of a worker's session.
// So one that has only ever been silent is not tried while it is avoided, and is followed by a preferred engine.
func (es *Engines) Next(e *Engine) *Engine {
	es.mu.Lock()
	defer es.mu.Unlock()
	list := slices.Clone(es.Configured)
	var unproven []*Engine
	for _, learned := range es.learned {
		if learned.hasResponded.Load() {
			list = append(list, learned)
		} else {
			unproven = append(unproven, learned)
		}
	}
	seemsUnreachable := func(e *Engine) bool { return e.wasSilent.Load() && e.IsAvoided() && slices.Contains(unproven, e) }
	if !seemsUnreachable(e) {
		list = slices.DeleteFunc(append(list, unproven...), seemsUnreachable)
	}
	at := slices.Index(list, e) // if e is not in the list, the search begins with the first
	for i := 1; i <= len(list); i++ {
		if next := list[(at+i)%len(list)]; !next.IsAvoided() {
			return next
		}
	}
	return list[(at+1)%len(list)]
}

// SwitchFrom makes the next engine the current one, unless another call has already switched away from e.
func (es *Engines) SwitchFrom(e *Engine) { es.Current.CompareAndSwap(e, es.Next(e)) }

// AvoidUnreached avoids the engine that a failed call has not reached. That is e, or the leader to which e
// has passed the call on. That leader may hang, and finding that out again would take more than a second.
func (es *Engines) AvoidUnreached(e *Engine, err error) {
	var ce *connect.Error
	if !connect.IsWireError(err) {
		e.Avoid(err)
		return
	}
	e.hasResponded.Store(true)
	if errors.As(err, &ce) && ce.Meta().Get(header.Doubt) != "" {
		if leader := es.UsableLeader(ce.Meta().Get(header.Leader)); leader != nil {
			leader.Avoid(err)
		}
	}
}

// LearnMembers updates the learned engines from the header of a response, which lists the members of the cluster.
func (es *Engines) LearnMembers(h http.Header) {
	text := h.Get(header.Members)
	if text == "" {
		return
	}
	es.mu.Lock()
	known := text == es.membersHeader
	es.membersHeader = text
	es.mu.Unlock()
	if known {
		return
	}
	var learned []*Engine
	for addr := range strings.SplitSeq(text, ",") {
		if !es.isTrusted(addr) {
			continue
		}
		if e := es.ByAddress(addr); !slices.Contains(es.Configured, e) && !slices.Contains(learned, e) {
			learned = append(learned, e)
		}
	}
	es.mu.Lock()
	es.learned = learned
	es.mu.Unlock()
}

// UsableLeader returns the engine at the address that a response names as the leader's. It returns nil if
// the address is empty, as in the leader's own responses, or if it is not trusted or is avoided.
func (es *Engines) UsableLeader(addr string) *Engine {
	if addr == "" || !es.isTrusted(addr) {
		return nil
	}
	if e := es.ByAddress(addr); !e.IsAvoided() {
		return e
	}
	return nil
}

// isTrusted reports whether an address from a response may be called. It has to be an HTTP URL,
// and must not be in clear text if a configured address uses TLS.
func (es *Engines) isTrusted(addr string) bool {
	u, err := url.Parse(addr)
	if err != nil || u.Host == "" {
		return false
	}
	switch u.Scheme {
	case "https":
		return true
	case "http":
		return !slices.ContainsFunc(es.Configured, func(e *Engine) bool { return strings.HasPrefix(e.Addr, "https:") })
	}
	return false
}

// Avoid makes calls prefer other engines for a while. err is why this one could not be reached.
func (e *Engine) Avoid(err error) {
	first := AvoidAfterRefusal
	if !failedAtOnce(err) {
		first = AvoidAfterSilence
		e.wasSilent.Store(true)
	}
	if e.IsAvoided() {
		return
	}
	d := first << min(e.TimesAvoided.Add(1)-1, 10)
	e.avoidedUntil.Store(time.Now().Add(min(d, MaxAvoidTime)).UnixNano())
}

// failedAtOnce reports whether an error shows that the engine or its machine has turned the call down, instead of staying silent.
func failedAtOnce(err error) bool {
	if connect.IsWireError(err) {
		return true
	}
	for _, sign := range []error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, sign) {
			return true
		}
	}
	return false
}

// IsAvoided reports whether the time that Avoid has set is still running.
func (e *Engine) IsAvoided() bool { return time.Now().UnixNano() < e.avoidedUntil.Load() }

// NoteReached records that a call has reached the engine, so that the next Avoid begins with its shortest time again.
func (e *Engine) NoteReached() {
	e.hasResponded.Store(true)
	if e.TimesAvoided.Load() != 0 {
		e.TimesAvoided.Store(0)
	}
}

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

	"github.com/heddle-io/heddle/internal/header"
)

// Engines are those that a client knows of: those it was given, and those
// that engines have told of since. Any of them takes any call, so that one
// address that works is enough to find the others, and to outlive it.
type Engines struct {
	make       func(addr string) *Engine
	Configured []*Engine
	// Current is the engine that calls go to which do not need the leader.
	Current atomic.Pointer[Engine]

	mu   sync.Mutex
	told []*Engine // not among given
	text string    // of which told was made
	all  map[string]*Engine
}

// How long nobody is sent to an engine that could not be reached: ShunFirst, and
// up to ShunMost if that goes on, since it may be one that only other engines can
// reach. One whose machine refuses the connection costs no time to try, and is
// often there again in a moment: ShunBrief.
const (
	AvoidAfterRefusal = 250 * time.Millisecond
	AvoidAfterSilence = 5 * time.Second
	MaxAvoidTime      = time.Minute
)

// NewEngines begins with the addresses that were given, at least one. engineAt makes
// the engine at an address.
func NewEngines(given []string, engineAt func(addr string) *Engine) *Engines {
	a := &Engines{make: engineAt, all: make(map[string]*Engine)}
	for _, addr := range given {
		if e := a.ByAddress(addr); !slices.Contains(a.Configured, e) {
			a.Configured = append(a.Configured, e)
		}
	}
	a.Current.Store(a.Configured[0])
	return a
}

// ByAddress gives the engine at an address.
func (a *Engines) ByAddress(addr string) *Engine {
	addr = strings.TrimRight(addr, "/")
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.all[addr]
	if e == nil {
		e = a.make(addr)
		a.all[addr] = e
	}
	return e
}

// Count of engines that are known.
func (a *Engines) Count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.Configured) + len(a.told)
}

// Next is the engine to turn to after e: one that could be reached lately, if
// there is any.
func (a *Engines) Next(e *Engine) *Engine {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := append(a.Configured[:len(a.Configured):len(a.Configured)], a.told...)
	at := slices.Index(list, e) // -1: a stranger, after whom comes the first
	for i := 1; i <= len(list); i++ {
		if n := list[(at+i)%len(list)]; !n.IsAvoided() {
			return n
		}
	}
	return list[(at+1)%len(list)]
}

// SwitchFrom turns calls away from an engine that did not answer.
func (a *Engines) SwitchFrom(e *Engine) { a.Current.CompareAndSwap(e, a.Next(e)) }

// AvoidUnreached shuns the engine that a failed call did not get through to: e, or the leader to which e
// has passed it on. That one may hang, and to find out again would take more than a second.
func (a *Engines) AvoidUnreached(e *Engine, err error) {
	var ce *connect.Error
	if !connect.IsWireError(err) {
		e.Avoid(err)
	} else if errors.As(err, &ce) && ce.Meta().Get(header.Doubt) != "" {
		if leader := a.UsableLeader(ce.Meta().Get(header.Leader)); leader != nil {
			leader.Avoid(err)
		}
	}
}

// LearnMembers takes note of the engines an answer names.
func (a *Engines) LearnMembers(h http.Header) {
	text := h.Get(header.Members)
	if text == "" {
		return
	}
	a.mu.Lock()
	known := text == a.text
	a.text = text
	a.mu.Unlock()
	if known {
		return
	}
	var told []*Engine
	for addr := range strings.SplitSeq(text, ",") {
		if !a.trusted(addr) {
			continue
		}
		if e := a.ByAddress(addr); !slices.Contains(a.Configured, e) && !slices.Contains(told, e) {
			told = append(told, e)
		}
	}
	a.mu.Lock()
	a.told = told
	a.mu.Unlock()
}

// UsableLeader gives the engine that leads according to an answer; nil: the one that
// answered, or none that can be used.
func (a *Engines) UsableLeader(addr string) *Engine {
	if addr == "" || !a.trusted(addr) {
		return nil
	}
	if e := a.ByAddress(addr); !e.IsAvoided() {
		return e
	}
	return nil
}

// trusted: the address is one of an engine, and not in clear text where those
// that were given are not.
func (a *Engines) trusted(addr string) bool {
	u, err := url.Parse(addr)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return false
	}
	return u.Scheme == "https" || !slices.ContainsFunc(a.Configured, func(e *Engine) bool { return strings.HasPrefix(e.Addr, "https:") })
}

// Avoid marks an engine that could not be reached, for the reason err.
func (e *Engine) Avoid(err error) {
	if e.IsAvoided() {
		return
	}
	first := AvoidAfterSilence
	if prompt(err) {
		first = AvoidAfterRefusal
	}
	d := first << min(e.TimesAvoided.Add(1)-1, 10)
	e.until.Store(time.Now().Add(min(d, MaxAvoidTime)).UnixNano())
}

// prompt: the engine refused, or the machine it runs on did for it.
func prompt(err error) bool {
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

func (e *Engine) IsAvoided() bool { return time.Now().UnixNano() < e.until.Load() }

// NoteReached takes note that it can be.
func (e *Engine) NoteReached() {
	if e.TimesAvoided.Load() != 0 {
		e.TimesAvoided.Store(0)
	}
}

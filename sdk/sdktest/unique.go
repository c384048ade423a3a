package sdktest

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/rules/uniquekey"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// holder is the run that holds a unique key.
type holder struct {
	run   *Run
	until time.Time // it holds the key at least so long
	next  *Run      // has not begun: it waits for run's end; nil: none
	own   bool      // run has submitted next
}

// keyTaken refuses work because of its unique key.
type keyTaken string

func (k keyTaken) Error() string { return string(k) }
func (k keyTaken) Unwrap() error { return heddle.ErrAlreadyExists }

// once submits work with a unique key.
func (e *Engine) once(s *heddlev1.Submission) (*Run, error) {
	e.t.Helper()
	key, how, from := s.GetUnique(), s.GetOnConflict(), header.TakeOrigin(s)
	work := uniquekey.WorkOf(s)
	r, err := e.begin(s)
	if err != nil {
		return nil, err
	}
	r.work = work
	h := e.holder(key)
	if h == nil {
		e.holders[key] = &holder{run: r, until: r.since()}
		e.latest[key] = r
		r.start()
		r.free()
		return r, nil
	}
	conflict := uniquekey.Conflict{OnConflict: how, IsSuccessor: from == h.run.ID()}
	replacesHolder := conflict.AsksToReplace() && !h.run.begun()
	switch {
	case conflict.IsRefused(h.run.work == work):
		return nil, keyTaken(uniquekey.HeldBy(h.run.ID(), h.run.work, key))
	case !replacesHolder && !conflict.MustWait(!h.until.IsZero(), h.leaving()):
		return h.run.as("joined"), nil
	case h.next != nil && h.next.work != work:
		return nil, keyTaken(uniquekey.AwaitedBy(h.next.ID(), h.next.work, key))
	case replacesHolder:
		next := h.wait(r)
		if _, err := h.run.apply(dag.Event{Kind: dag.Cancel, Node: dag.Root, Force: true}); err != nil {
			return nil, err
		}
		return next.as("replaced"), nil
	case h.next != nil && !conflict.ReplacesWaiting(h.own):
		return h.next.as("joined"), nil
	case conflict.IsSuccessor:
		next := h.wait(r)
		h.own = true
		h.run.free()
		return next.as("waits"), nil
	}
	return h.wait(r).as("waits"), nil
}

// holder returns nil if the key is free.
func (e *Engine) holder(key string) *holder {
	if h := e.holders[key]; h != nil && (!h.run.over() || e.now.Before(h.until)) {
		return h
	}
	return nil
}

// SubmitFrom is like Submit, but is called from a handler, with the handler's context. As with [heddle.Client.Submit],
// work that has the same unique key as the handler's own run starts after that run finishes.
func (e *Engine) SubmitFrom(ctx context.Context, w heddle.Work) *Run {
	e.t.Helper()
	s := e.encode(w)
	if a := attempt.From(ctx); a != nil {
		header.PutOrigin(s, a.WorkflowID())
	}
	defer e.lock()()
	r, err := e.accept(s)
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	return r
}

// leaving reports whether the holder is being cancelled, and loses the key at its end.
func (h *holder) leaving() bool {
	r := h.run
	cancelled := r.sim.Node(dag.Root).Cancelled || r.lone && (r.sim.Node(1).Cancelled || r.sim.Node(1).Stopping)
	const succeeded = false
	return cancelled && !r.over() && (h.next != nil || !h.hold().OutlastsRun(succeeded))
}

// hold returns how the run holds its key now.
func (h *holder) hold() uniquekey.Hold {
	return uniquekey.Hold{HasTimeLeft: h.run.e.now.Before(h.until), FreeOnFailure: h.run.unique.GetFreeOnFailure()}
}

// wait lets a run begin after the holder. One that waits already gets its content.
func (h *holder) wait(r *Run) *Run {
	h.own = false
	if h.next == nil {
		h.next = r
	} else {
		id := h.next.id
		*h.next.state = *r.state
		h.next.id, h.next.origin = id, id
	}
	return h.next
}

// isQueued reports whether the run is waiting for its unique key.
func (r *Run) isQueued() bool {
	h := r.e.holders[r.unique.GetUnique()]
	return h != nil && h.next != nil && h.next.state == r.state
}

// refuseIfQueued returns an engine's error for a request about a run that is waiting for its unique key.
func (e *Engine) refuseIfQueued(id string) error {
	r := e.targetByID(id)
	if r == nil || !r.isQueued() {
		return nil
	}
	key := r.unique.GetUnique()
	return fmt.Errorf("%w: %s", heddle.ErrRefused, uniquekey.NotStarted(id, e.holders[key].run.ID(), key))
}

// cancelQueued cancels a run that is waiting for its unique key, including its cleanup jobs. Another run can then take its place.
func (r *Run) cancelQueued() error {
	r.e.holders[r.unique.GetUnique()].next = nil
	_, err := r.apply(dag.Event{Kind: dag.Cancel, Node: dag.Root, Force: true})
	r.becomeTarget()
	return err
}

// free gives the key of a run that has ended to the one that waits for it.
func (r *Run) free() {
	h := r.e.holders[r.unique.GetUnique()]
	if h == nil || h.run.state != r.state || r.needsKey() {
		return
	}
	if next := h.next; next != nil {
		h.run, h.next, h.until = next, nil, next.since()
		r.e.latest[r.unique.GetUnique()] = next
		if r.isSingle(1) && next.work == r.work {
			r.handOver(next, flow.HandOverToWaitingRun)
		}
		next.start()
		next.free() // it may have been cancelled meanwhile
	} else if h.until.IsZero() {
		delete(r.e.holders, r.unique.GetUnique())
	} else if r.unique.GetFreeOnFailure() && r.sim.Node(dag.Root).Outcome&(dag.Failed|dag.Cancelled) != 0 {
		r.until = h.until
		delete(r.e.holders, r.unique.GetUnique())
	}
}

// keep takes the key again for a run that goes on after its end.
func (r *Run) keep() {
	r.e.t.Helper()
	key := r.unique.GetUnique()
	if key == "" || !r.needsKey() {
		return
	}
	h := r.e.holders[key]
	if h != nil && h.run.state != r.state && (!h.run.over() || r.e.now.Before(h.until)) {
		r.e.t.Fatalf("sdktest: cannot resume the finished run, because run %s holds the unique key %q now; try again after that run releases the key", h.run.ID(), key)
	}
	if h == nil || h.run.state != r.state {
		r.e.holders[key] = &holder{run: r, until: r.until}
	}
}

// since is how long the key is held at least, from now on; zero: as long as the run
// goes on.
func (r *Run) since() time.Time {
	if d := r.unique.GetUniqueFor().AsDuration(); d > 0 {
		return r.e.now.Add(d)
	}
	return time.Time{}
}

// needsKey reports whether the run is open, other than only for the repair in a flow that was submitted alone.
func (r *Run) needsKey() bool {
	root := r.sim.Node(dag.Root)
	return !r.over() && (!r.isSingle(1) || !root.OnlyAwaitsRepairs())
}

func (r *Run) over() bool { return r.sim.Node(dag.Root).State == dag.Ended }

// begun reports whether a job has started.
func (r *Run) begun() bool {
	for id, j := range r.jobs {
		if j.attempt > 0 || r.sim.Node(dag.ID(id)).Begun || j.running != nil {
			return true
		}
	}
	return false
}

// as returns the run to one who did not create it.
func (r *Run) as(submitted string) *Run { return &Run{state: r.state, submitted: submitted} }

// Submitted reports whether Submit created this run or returned an existing one. See [heddle.Run.Submitted] for the
// values.
func (r *Run) Submitted() string { return r.submitted }

// Find returns the run that holds the unique key or, if the key is free, the most recent run that held it. It returns
// nil if there is no such run.
func (e *Engine) Find(key string) *Run {
	defer e.lock()()
	return e.findByKey(key)
}

func (e *Engine) findByKey(key string) *Run {
	if hashed := e.codecChain().UniqueKey(key); e.latest[hashed] != nil {
		key = hashed
	}
	return e.findByStoredKey(key)
}

func (e *Engine) findByStoredKey(key string) *Run {
	if h := e.holders[key]; h != nil {
		return h.run
	}
	return e.latest[key]
}

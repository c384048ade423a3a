package sdktest

import (
	"cmp"
	"container/heap"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/rules/retry"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// limits are the rules, and what jobs have done with what they use.
type limits struct {
	rules resource.Matcher[heddle.Limit]
	put   map[string]heddle.Limit // what was put last without Overwrite, by match
	used  map[string]*used        // by name
	full  bool                    // jobs wait until others have ended
}

type used struct {
	starts  []time.Time
	running int
	closed  time.Time // until then
}

// never is when a job starts that waits for another one to end: it is looked at again then.
const never = 100 * 365 * 24 * time.Hour

// PutLimit creates a limit, or replaces the limit that has the same Match. Jobs over the limit wait on the simulated
// clock; call Advance to let them start. An invalid limit fails the test immediately.
//
// Because handlers run one at a time, Weight has no effect, and Running matters only if a handler itself calls Drain.
func (e *Engine) PutLimit(l heddle.Limit) {
	e.t.Helper()
	defer e.lock()()
	e.putLimit(l)
}

func (e *Engine) putLimit(l heddle.Limit) {
	e.t.Helper()
	rule := resource.Limit{Match: l.Match, Running: int64(l.Running), Rate: int64(l.Rate), Per: l.Per, Smooth: l.Smooth, Weight: l.Weight}
	if err := rule.Check(); err != nil {
		e.t.Fatalf("sdktest: limit %q: %v", l.Match, err)
	}
	if !l.Overwrite {
		if e.limits.put[l.Match] == l {
			return
		}
		e.limits.put[l.Match] = l
	}
	e.limits.rules.Put(l.Match, l)
	e.lookAgain()
}

func setsRunning(l heddle.Limit) bool { return l.Running != 0 }
func setsRate(l heddle.Limit) bool    { return l.Rate != 0 }

// opens tells when one more job may use a name, and what keeps it until then.
func (l *limits) opens(name string, now time.Time) (at time.Time, why string) {
	u := l.used[name]
	if u == nil {
		return now, ""
	}
	if u.closed.After(now) {
		return u.closed, name + errtext.ClosedUntil + u.closed.Format(time.RFC3339)
	}
	if maxRunning := l.rules.Deciding(name, setsRunning).Running; maxRunning > 0 && u.running >= maxRunning {
		l.full = true
		return now.Add(never), fmt.Sprintf("%s is full: %d running, and its limit is %d", name, u.running, maxRunning)
	}
	rule := l.rules.Deciding(name, setsRate)
	rate := rule.Rate
	if rate <= 0 {
		return now, ""
	}
	if n := len(u.starts); n >= rate {
		at = u.starts[n-rate].Add(rule.Per)
	}
	if n := len(u.starts); n > 0 && rule.Smooth {
		at = later(at, u.starts[n-1].Add(rule.Per/time.Duration(rate)))
	}
	return later(at, now), fmt.Sprintf("the rate limit of %s is reached: %d jobs in %v", name, rate, rule.Per)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// uses names all that a job uses.
func (r *Run) uses(id dag.ID) []string {
	spec := r.jobs[id].spec
	lane := resource.Lane{Key: spec.GetKey(), Tenant: spec.GetTenant(), Uses: spec.GetUses()}
	return lane.AllNames(cmp.Or(spec.GetQueue(), "default"), spec.GetKind())
}

// heldBack lets a due job wait if something that it uses has no room.
func (r *Run) heldBack(id dag.ID) bool {
	e, j := r.e, r.jobs[id]
	opens, full := e.now, ""
	for _, name := range r.uses(id) {
		if at, why := e.limits.opens(name, e.now); at.After(opens) {
			opens, full = at, why
		}
	}
	if full == "" {
		return false
	}
	again := j.again
	r.queue(&e.waiting, id, opens)
	j.full, j.again = full, again
	return true
}

// count a job that starts, or with -1 one that has run.
func (r *Run) count(id dag.ID, n int) {
	l := &r.e.limits
	for _, name := range r.uses(id) {
		u := l.used[name]
		if u == nil {
			u = &used{}
			l.used[name] = u
		}
		u.running += n
		if rate := l.rules.Deciding(name, setsRate).Rate; n > 0 && rate > 0 {
			u.starts = append(u.starts[max(0, len(u.starts)-rate):], r.e.now)
		}
	}
	if n < 0 && l.full {
		r.e.lookAgain()
	}
}

// refundEmail returns the start of an attempt that has sent no email to the rate limits of its mail servers.
func (r *Run) refundEmail(id dag.ID) {
	for _, name := range r.uses(id) {
		if u := r.e.limits.used[name]; u != nil && len(u.starts) > 0 && strings.HasPrefix(name, "smtp/") {
			u.starts = u.starts[:len(u.starts)-1]
		}
	}
}

// throttled closes what turned a job away. It tells when the job is due again: at once, behind
// the others, if it is not the only one to wait. Or it tells why the job fails.
func (r *Run) throttled(id dag.ID, end attempt.End) (due time.Time, failure string) {
	e, j := r.e, r.jobs[id]
	j.refused++
	if j.refused == 1 {
		j.since = e.now
	}
	if failure, fails := retry.Throttled(end.Throttled, j.refused, j.since, e.now, end.Error); fails {
		return e.now, failure
	}
	opens := e.now.Add(end.Delay)
	for _, name := range r.uses(id) {
		if name == end.Throttled {
			u := e.limits.used[name]
			u.closed = later(u.closed, opens)
			return e.now, ""
		}
	}
	return opens, ""
}

// lookAgain has all jobs looked at that were held back.
func (e *Engine) lookAgain() {
	e.limits.full = false
	for i := range e.waiting {
		en := &e.waiting[i]
		if j := en.job; j.full != "" && j.turn == en.turn {
			en.due, j.due = e.now, e.now
		}
	}
	heap.Init(&e.waiting)
}

package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

const (
	// workerAway is how long a queue may be without a worker, as during a deploy.
	workerAway = 30 * time.Second
	// shortClosing is how long a resource may be closed, or a kind held back, without a message.
	shortClosing = time.Minute
	// remembered is how long after its end a problem that comes back is the same one.
	remembered = 24 * time.Hour

	// Beyond these bounds, problems share one message. Failures of fewer than largeCause jobs get
	// causesOfKind messages for each kind while they are remembered.
	mostOpen       = 30
	mostRemembered = 500
	causesOfKind   = 10
	largeCause     = 10
)

// calm is how long a problem must be gone before it has ended, by how often it has come back.
var calm = []time.Duration{2 * time.Minute, 30 * time.Minute, 6 * time.Hour}

// message says that a problem has begun or ended.
type message struct {
	ended   bool
	problem *heddlev1.Problem
}

// Watch is what one reign has seen. The zero value has seen nothing.
type Watch struct {
	began   time.Time
	waiting map[string]time.Time // since when queues are without a worker
}

// due returns the problems that are worth a message. One that holds up the messages themselves is not.
func (w *Watch) due(found *model.Problems, job *Job) (due []*heddlev1.Problem) {
	if w.began.IsZero() {
		w.began = found.At
	}
	waiting := map[string]time.Time{}
	for _, p := range found.All {
		worth := found.MayAlert(p)
		switch p.GetType() {
		case heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER:
			since, seen := w.waiting[p.GetSubject()]
			if !seen {
				since = found.At
			}
			waiting[p.GetSubject()], worth = since, found.At.Sub(since) >= workerAway
		case heddlev1.ProblemType_PROBLEM_TYPE_CLOSED:
			worth = p.GetUntil().AsTime().Sub(p.GetFirst().AsTime()) > shortClosing &&
				!slices.Contains([]string{resource.Kind + job.kind, resource.Queue + job.currentQueue()}, p.GetSubject())
		case heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK:
			worth = found.At.Sub(p.GetFirst().AsTime()) > shortClosing
		}
		if worth {
			due = append(due, p)
		}
	}
	w.waiting = waiting
	return due
}

// keyOf names a problem. A schedule has one, whether it fails or skips.
func keyOf(p *heddlev1.Problem) string {
	t := p.GetType()
	if t == heddlev1.ProblemType_PROBLEM_TYPE_SCHEDULE_SKIPS {
		t = heddlev1.ProblemType_PROBLEM_TYPE_SCHEDULE_FAILS
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %s%s", t, p.GetSubject(), p.GetFailures().GetError(), flow.MarkText(p.GetMark())))
	return hex.EncodeToString(sum[:12])
}

// ledger is what was told, while a look changes it.
type ledger struct {
	now     time.Time
	rows    map[string]*told
	open    int
	ofKind  map[string]int
	changed []*told
	say     []message
}

// decide returns the rows that change and the messages to send. It changes none of its arguments.
func (w *Watch) decide(known []*told, due []*heddlev1.Problem, found *model.Problems) ([]*told, []message) {
	l := ledger{now: found.At, rows: map[string]*told{}, ofKind: map[string]int{}}
	for _, k := range known {
		if k.ended.IsZero() || l.now.Sub(k.ended) < remembered {
			l.add(*k)
		}
	}
	var others []*heddlev1.Problem
	for _, p := range due {
		if key := keyOf(p); l.hasRoom(key, p) {
			l.see(key, p)
		} else {
			others = append(others, p)
		}
	}
	if len(others) > 0 {
		more := &heddlev1.Problem{
			Title: "Too many problems to report individually", Cause: "such as: " + others[0].GetTitle(),
			Count: &heddlev1.Count{N: int64(len(others))}, First: others[len(others)-1].GetFirst(), Ongoing: true, Path: "/?problems=all",
		}
		l.see(keyOf(more), more)
	}
	for _, k := range known {
		row := l.rows[k.key]
		if row == nil || !row.ended.IsZero() {
			continue
		}
		wait := calm[min(int(row.returns), len(calm)-1)]
		if found.Partial && readInPart(row.problem.GetType()) {
			wait = remembered // it may be among those that were not read
		}
		// A new leader first looks for itself: no job may have run before it.
		if l.now.Sub(row.seen) >= wait && l.now.Sub(w.began) >= calm[0] {
			row.ended = l.now
			l.changed, l.say = append(l.changed, row), append(l.say, message{true, row.problem})
		}
	}
	return l.changed, l.say
}

// readInPart reports whether a look finds the problems of a type among a limited number of jobs.
func readInPart(t heddlev1.ProblemType) bool {
	return t <= heddlev1.ProblemType_PROBLEM_TYPE_FAILURES || t == heddlev1.ProblemType_PROBLEM_TYPE_STUCK || t == heddlev1.ProblemType_PROBLEM_TYPE_MARKED ||
		t == heddlev1.ProblemType_PROBLEM_TYPE_MAILBOX || t == heddlev1.ProblemType_PROBLEM_TYPE_DECLINED
}

func (l *ledger) add(row told) *told {
	l.rows[row.key] = &row
	if row.ended.IsZero() {
		l.open++
	}
	if row.problem.GetFailures() != nil {
		l.ofKind[row.problem.GetSubject()]++
	}
	return &row
}

// hasRoom reports whether a problem may have messages of its own.
func (l *ledger) hasRoom(key string, p *heddlev1.Problem) bool {
	if row := l.rows[key]; row != nil {
		return row.ended.IsZero() || l.open < mostOpen
	}
	small := p.GetFailures() != nil && p.GetCount().GetN() < largeCause
	return l.open < mostOpen && len(l.rows) < mostRemembered && (!small || l.ofKind[p.GetSubject()] < causesOfKind)
}

// see notes that a problem goes on.
func (l *ledger) see(key string, p *heddlev1.Problem) {
	row := l.rows[key]
	switch {
	case row == nil:
		row = l.add(told{key: key, problem: p})
		l.say = append(l.say, message{false, p})
	case !row.ended.IsZero():
		row.ended, row.returns = time.Time{}, row.returns+1
		l.open++
		l.say = append(l.say, message{false, p})
	}
	row.seen, row.problem = l.now, p
	l.changed = append(l.changed, row)
}

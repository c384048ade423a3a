package sdktest

import (
	"maps"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/firetime"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

// roomForRuns is how many runs a schedule may start at one instant.
const roomForRuns = 10_000

// Schedule is a schedule whose times pass with the engine's clock.
type Schedule struct {
	e         *Engine
	rules     *recur.Rules
	work      *heddlev1.Submission
	decidedTo time.Time
	due       time.Time // zero: there is no time to come
	waits     []recur.Wait
	runs      []*Run
}

// PutSchedule adds a schedule. Advance starts its runs, by the same rules as the
// engine. Mistakes end the test.
func (e *Engine) PutSchedule(s heddle.Schedule) *Schedule {
	e.t.Helper()
	body, err := heddle.EncodeSchedule(e.t.Context(), s)
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	msg := &heddlev1.Schedule{}
	if err := proto.Unmarshal(body, msg); err != nil {
		e.t.Fatalf("sdktest: read the schedule: %v", err)
	}
	defer e.lock()()
	rules, err := recur.New(msg, e.now)
	if err != nil {
		e.t.Fatalf("sdktest: schedule %q: %v", s.Name, err)
	}
	put := &Schedule{e: e, rules: rules, work: msg.GetWork(), decidedTo: e.now}
	put.due = rules.Due(rules.Next(e.now))
	e.schedules = append(e.schedules, put)
	return put
}

// Runs returns the runs that the schedule has started, oldest first.
func (s *Schedule) Runs() []*Run {
	defer s.e.lock()()
	return append([]*Run(nil), s.runs...)
}

// going are the runs that have not ended.
func (s *Schedule) going() []recur.Run {
	var going []recur.Run
	for _, r := range s.runs {
		if !r.over() {
			going = append(going, recur.Run{ID: uid.Workflow(r.id)})
		}
	}
	return going
}

// nextSchedule is the one that is due first; nil: none is.
func (e *Engine) nextSchedule() *Schedule {
	var first *Schedule
	for _, s := range e.schedules {
		if len(s.waits) > 0 && len(s.going()) == 0 {
			s.due = e.now
		}
		if !s.due.IsZero() && (first == nil || s.due.Before(first.due)) {
			first = s
		}
	}
	return first
}

// fire decides what is due of a schedule.
func (e *Engine) fire(s *Schedule) {
	e.t.Helper()
	if s.due.After(e.now) {
		e.now = s.due
	}
	d := recur.Decide(&recur.Situation{Rules: s.rules, DecidedTo: s.decidedTo, Now: e.now, Going: s.going(), Waits: s.waits, Room: roomForRuns})
	s.decidedTo, s.due = d.DecidedTo, d.Due
	decided := map[int64]bool{}
	var waits []recur.Wait
	for _, f := range d.Fires {
		decided[f.At.Unix()] = true
		switch f.Fate {
		case heddlev1.Fate_FATE_WAITING:
			waits = append(waits, recur.Wait{At: f.At})
		case heddlev1.Fate_FATE_STARTED:
			s.start(f.At)
		}
	}
	for _, w := range s.waits {
		if !decided[w.At.Unix()] {
			waits = append(waits, w)
		}
	}
	s.waits = waits
	for _, id := range d.Cancel {
		for _, r := range s.runs {
			if uid.Workflow(r.id) == id {
				if _, err := r.apply(dag.Event{Kind: dag.Cancel, Node: r.find("")}); err != nil {
					e.t.Fatalf("sdktest: cancel a run of a schedule: %v", err)
				}
			}
		}
	}
}

func (s *Schedule) start(at time.Time) {
	s.e.t.Helper()
	work := proto.CloneOf(s.work)
	work.Id = uuid.Must(uuid.NewV7()).String()
	work.Headers = maps.Clone(work.GetHeaders())
	if work.Headers == nil {
		work.Headers = map[string]string{}
	}
	firetime.Times{At: at.In(s.rules.Zone), Previous: s.rules.Before(at).In(s.rules.Zone)}.Put(work.Headers)
	r, err := s.e.submit(work)
	if err != nil {
		s.e.t.Fatalf("sdktest: start a run of a schedule: %v", err)
	}
	if r.ID() == work.GetId() { // else it has joined the holder of its unique key
		s.runs = append(s.runs, r)
	}
}

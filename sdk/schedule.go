package heddle

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Schedule starts work at the times of a clock. Name, Cron and Work are required:
//
//	heddle.Schedule{Name: "nightly", Cron: "30 2 * * *", Work: Report.Job(r)}
type Schedule struct {
	// Name of the schedule, at most 200 bytes.
	Name string
	// Cron is an expression of five fields, or of six with seconds first, or
	// "@hourly", "@daily", "@weekly", "@monthly", "@yearly" or "@every 90s".
	// docs/cron.md describes every form.
	Cron string
	// Zone is the time zone whose clock counts, such as "Europe/Berlin". Default
	// UTC.
	Zone string
	// Overlap says what happens at a time at which an earlier run still goes on.
	// Default OverlapSkip.
	Overlap Overlap
	// QueueMax is how many times may wait with OverlapQueue. Default 1; with
	// MissedAll, all missed times then wait as well.
	QueueMax int
	// Missed says what happens to times at which no engine was running. Default
	// MissedOnce.
	Missed Missed
	// Jitter delays each run by up to this much, so that many schedules do not
	// start at once. A time is always delayed by the same amount, and by less than
	// half of the time until the next one.
	Jitter time.Duration
	// StartWithin drops a time whose first job can only start later than this, such as
	// while no worker runs: the run is cancelled, and the time is missed. Jitter and the
	// job's own Delay do not count. Default: no limit.
	StartWithin time.Duration
	// Start and End bound the times: none is before Start, and none at or after
	// End. "@every" counts from Start, or else from when the schedule was created.
	Start, End time.Time
	// RunOnCreate also starts a run when the schedule is created, without Jitter, unless that
	// is before Start or after End. There is one such run, however many programs put the
	// schedule and however often. A change starts none, even if it sets RunOnCreate. In all other
	// ways, that moment is a time of the schedule: Overlap, StartWithin and [LastRunTime] count it.
	RunOnCreate bool
	// Work is what each run does: a [Job] or a [*Workflow] of at most 10,000 nodes.
	// It is stored as it is now, and must not have an ID or a RunAt. No propagators
	// are asked: a run belongs to no caller.
	Work Work
}

// Overlap says what happens at a time at which an earlier run still goes on.
type Overlap int

// The ways to deal with runs that would overlap.
const (
	// OverlapSkip skips the time.
	OverlapSkip Overlap = iota + 1
	// OverlapQueue starts the run when the earlier ones have ended. If more than
	// Schedule.QueueMax times wait, the others are skipped.
	OverlapQueue
	// OverlapAllow starts the run beside the others.
	OverlapAllow
	// OverlapCancel cancels the earlier run, and starts the new one when that has
	// ended.
	OverlapCancel
)

// Missed says what happens to times at which no engine was running. A time that is
// less than a minute old is late, not missed.
type Missed int

// The ways to deal with missed times.
const (
	// MissedOnce starts one run for all of them, with the newest time.
	MissedOnce Missed = iota + 1
	// MissedSkip starts none.
	MissedSkip
	// MissedAll starts a run for each of them, the oldest first, at most 1,000. It
	// needs OverlapAllow or OverlapQueue.
	MissedAll
)

// checkRules checks everything but the work. It returns the schedule's message without the work, and its parsed rules.
func (s *Schedule) checkRules() (*heddlev1.Schedule, *recur.Rules, error) {
	msg := &heddlev1.Schedule{
		Name: s.Name, Cron: s.Cron, Zone: s.Zone, Overlap: heddlev1.Overlap(s.Overlap), QueueMax: int32(s.QueueMax), Missed: heddlev1.Missed(s.Missed),
		RunOnCreate: s.RunOnCreate,
	}
	if s.Jitter != 0 {
		msg.Jitter = durationpb.New(s.Jitter)
	}
	if s.StartWithin != 0 {
		msg.StartWithin = durationpb.New(s.StartWithin)
	}
	if !s.Start.IsZero() {
		msg.Start = timestamppb.New(s.Start)
	}
	if !s.End.IsZero() {
		msg.End = timestamppb.New(s.End)
	}
	rules, err := recur.New(msg, time.Now())
	if err != nil {
		return nil, nil, invalid(withLocation(fmt.Sprintf("schedule %q", s.Name), err))
	}
	return msg, rules, nil
}

// encode makes the message that engines store. The codecs are for newSubmission.
func (s *Schedule) encode(ctx context.Context, codecs payload.Chain) (*heddlev1.Schedule, error) {
	msg, _, err := s.checkRules()
	if err != nil {
		return nil, err
	}
	if wf, ok := s.Work.(*Workflow); ok && wf != nil && wf.opts.ID != "" {
		return nil, invalid(fmt.Errorf("schedule %q: work: ID %q: each run gets an id of its own; leave it empty", s.Name, wf.opts.ID))
	}
	msg.Work, err = newSubmissionWithGraph(ctx, nil, s.Work, codecs)
	if err != nil {
		return nil, fmt.Errorf("schedule %q: %w", s.Name, err)
	}
	msg.Work.Id = ""
	if msg.Work.GetUnique() != "" { // earlier releases always set this, and their schedules must not count as changed
		msg.Work.OnConflict = max(msg.Work.GetOnConflict(), heddlev1.OnConflict_ON_CONFLICT_JOIN)
	}
	return msg, nil
}

// EncodeSchedule returns s in the form in which engines store it, the message
// heddle.v1.Schedule. No codec is applied.
func EncodeSchedule(ctx context.Context, s Schedule) ([]byte, error) {
	msg, err := s.encode(ctx, nil)
	if err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(msg)
}

// NextTime is a time to come, in the zone of its schedule.
type NextTime struct {
	time.Time
	// Moved says that a change of clocks moved it: the expression names a time that
	// the clock does not show on that day.
	Moved bool
}

// Next returns the next n times of the schedule, without Jitter and RunOnCreate. It
// needs no engine. There may be fewer, because of End.
func (s Schedule) Next(n int) ([]NextTime, error) {
	_, rules, err := s.checkRules()
	if err != nil {
		return nil, err
	}
	var times []NextTime
	for _, t := range rules.Coming(time.Now(), n) {
		times = append(times, NextTime{Time: t.GetAt().AsTime().In(rules.Zone), Moved: t.GetMoved()})
	}
	return times, nil
}

// Warnings returns where the schedule does something else than it seems to say, because
// one setting defeats another. It needs no engine. [Client.PutSchedule] logs the same.
func (s Schedule) Warnings() ([]string, error) {
	msg, err := s.encode(context.Background(), nil)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	rules, err := recur.New(msg, now)
	if err != nil {
		return nil, err
	}
	return rules.Warnings(msg.GetWork(), now), nil
}

// FireTime returns the time for which a schedule started the run of a handler, and
// the schedule's time before that one, both in the schedule's zone. Use them to say
// which period the run is for: it may start late. The time before may not have run;
// see [LastRunTime]. In a run that somebody started by hand, the first is the time at
// which that was. Both are zero if the job belongs to no schedule.
func FireTime(ctx context.Context) (at, previous time.Time) {
	t := fireTimes(ctx)
	return t.At, t.Previous
}

// LastRunTime returns the last time of the schedule that ran before the time of this
// run, in the schedule's zone. A report from there to [FireTime] leaves no period out,
// also if times in between were skipped, missed or paused.
//
// A time has run if its run was started and not cancelled. One whose run failed counts,
// since a retry of that run does its work. Runs that somebody triggered do not count.
// The result is zero in the first run, and if the job belongs to no schedule.
func LastRunTime(ctx context.Context) time.Time { return fireTimes(ctx).LastRan }

func fireTimes(ctx context.Context) header.FireTimes {
	a := attempt.From(ctx)
	if a == nil {
		return header.FireTimes{}
	}
	return header.FireTimesOf(a.Lease.GetOptions().GetHeaders())
}

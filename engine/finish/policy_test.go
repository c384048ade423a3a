package finish

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

func fixedPolicy(t *testing.T, attempts int32, d time.Duration) []byte {
	t.Helper()
	none := 0.0
	b, err := proto.Marshal(&heddlev1.JobOptions{Retry: &heddlev1.RetryPolicy{
		Attempts: attempts, Backoff: heddlev1.Backoff_BACKOFF_FIXED, Initial: durationpb.New(d), Jitter: &none,
	}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The precedence of ends is success, cancel, deadline, not retryable, retry.
func TestDecide(t *testing.T) {
	const now = int64(1_000_000_000)
	minute, hour := time.Minute, time.Hour
	soon, late := now+int64(30*time.Second/time.Microsecond), now+int64(time.Hour/time.Microsecond)
	job := func(change func(*leasedJob)) leasedJob {
		j := leasedJob{attempt: 0, maxAttempts: 3, opts: fixedPolicy(t, 3, minute), batch: 4, flags: 2}
		if change != nil {
			change(&j)
		}
		return j
	}
	told := func(r model.Report) attemptEnd { return attemptEnd{Report: r} }
	for _, c := range []struct {
		name  string
		end   attemptEnd
		job   leasedJob
		want  model.Ending
		again bool
		delay time.Duration
		text  string
	}{
		{name: "success", end: told(model.Report{Ending: model.EndSucceeded}), job: job(nil), want: model.EndSucceeded},
		{name: "success after a cancel request", end: told(model.Report{Ending: model.EndSucceeded}), job: job(func(j *leasedJob) { j.cancelRequested = true }), want: model.EndSucceeded},
		{name: "success after the deadline", end: told(model.Report{Ending: model.EndSucceeded}), job: job(func(j *leasedJob) { j.deadlineAt = 1 }), want: model.EndSucceeded},
		{name: "failure with attempts left", end: told(model.Report{Ending: model.EndFailed}), job: job(nil), want: model.EndFailed, again: true, delay: minute},
		{name: "failure, last attempt", end: told(model.Report{Ending: model.EndFailed}), job: job(func(j *leasedJob) { j.attempt = 2 }), want: model.EndFailed},
		{name: "failure after a cancel request", end: told(model.Report{Ending: model.EndFailed}), job: job(func(j *leasedJob) { j.cancelRequested = true }), want: model.EndCancelled},
		{name: "failure says when", end: told(model.Report{Ending: model.EndFailed, RetryDelay: &hour}), job: job(nil), want: model.EndFailed, again: true, delay: hour},
		{name: "not retryable", end: told(model.Report{Ending: model.EndFailed, Final: true}), job: job(nil), want: model.EndFailed},
		{name: "not retryable after a cancel request", end: told(model.Report{Ending: model.EndFailed, Final: true}), job: job(func(j *leasedJob) { j.cancelRequested = true }), want: model.EndCancelled},
		{name: "timeout", end: told(model.Report{Ending: model.EndTimeout}), job: job(nil), want: model.EndTimeout, again: true, delay: minute},
		{name: "lost", end: unreportedEnd(raftsched.End{Reason: raftsched.EndLost, Worker: "w"}, now), job: job(nil), want: model.EndLost, again: true, delay: 0, text: `"w"`},
		{name: "lost, last attempt", end: unreportedEnd(raftsched.End{Reason: raftsched.EndLost}, now), job: job(func(j *leasedJob) { j.attempt = 2 }), want: model.EndLost},
		{name: "silent", end: unreportedEnd(raftsched.End{Reason: raftsched.EndTimeout}, now), job: job(nil), want: model.EndTimeout, again: true, delay: minute},
		{name: "snoozed", end: told(model.Report{Ending: model.EndSnoozed, RetryDelay: &hour}), job: job(func(j *leasedJob) { j.attempt = 2 }), want: model.EndSnoozed, again: true, delay: hour},
		{name: "snoozed after a cancel request", end: told(model.Report{Ending: model.EndSnoozed, RetryDelay: &hour}), job: job(func(j *leasedJob) { j.cancelRequested = true }), want: model.EndCancelled},
		{name: "snoozed past the deadline", end: told(model.Report{Ending: model.EndSnoozed, RetryDelay: &hour}), job: job(func(j *leasedJob) { j.deadlineAt = late }), want: model.EndSnoozed, text: "deadline"},
		{name: "given back", end: told(model.Report{Ending: model.EndReleased}), job: job(func(j *leasedJob) { j.attempt = 2 }), want: model.EndReleased, again: true},
		{name: "given back after a cancel request", end: told(model.Report{Ending: model.EndReleased}), job: job(func(j *leasedJob) { j.cancelRequested = true }), want: model.EndCancelled},
		{name: "cancelled itself", end: told(model.Report{Ending: model.EndCancelled}), job: job(nil), want: model.EndCancelled},
		{name: "next start behind the deadline", end: told(model.Report{Ending: model.EndFailed, Error: "boom"}), job: job(func(j *leasedJob) { j.deadlineAt = soon }), want: model.EndFailed, text: "boom"},
		{name: "next start before the deadline", end: told(model.Report{Ending: model.EndFailed}), job: job(func(j *leasedJob) { j.deadlineAt = late }), want: model.EndFailed, again: true, delay: minute},
		{name: "deadline before not retryable", end: told(model.Report{Ending: model.EndFailed, Final: true, Error: "boom"}), job: job(func(j *leasedJob) { j.deadlineAt = 1 }), want: model.EndFailed, text: "boom"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := model.Finish{Ending: model.EndFailed, WillRetry: true, Delay: hour} // of an earlier try
			applyPolicy(&f, c.end, c.job, now, 0.5)
			if f.Ending != c.want || f.WillRetry != c.again || f.Delay != c.delay {
				t.Errorf("ending %d, again %t, delay %s; want %d, %t, %s", f.Ending, f.WillRetry, f.Delay, c.want, c.again, c.delay)
			}
			if !strings.Contains(f.Error, c.text) {
				t.Errorf("error %q does not say %q", f.Error, c.text)
			}
			if f.Batch != 4 || f.Flags != 2 {
				t.Errorf("batch %d and flags %d are not the row's", f.Batch, f.Flags)
			}
		})
	}
}

// An attempt that the scheduler ends has lasted from its lease until it was found,
// whenever that is written.
func TestLostAttemptsLast(t *testing.T) {
	const granted, found, written = int64(1e9), int64(16e9), int64(20e9)
	for _, reason := range []raftsched.EndReason{raftsched.EndLost, raftsched.EndTimeout} {
		var f model.Finish
		applyPolicy(&f, unreportedEnd(raftsched.End{Reason: reason, Lease: fsm.Lease{GrantedAt: granted}}, found), leasedJob{maxAttempts: 3}, written, 0.5)
		if f.Ran != 15_000*time.Second || f.Ago != 4000*time.Second {
			t.Errorf("reason %d: ran %v, %v ago", reason, f.Ran, f.Ago)
		}
		applyPolicy(&f, unreportedEnd(raftsched.End{Reason: reason}, found), leasedJob{maxAttempts: 3}, written, 0.5)
		if f.Ran >= 0 {
			t.Errorf("reason %d: ran %v, though nobody knows since when", reason, f.Ran)
		}
	}
}

// The wait in the queue begins anew whenever the job waits again (T5), and only
// then.
func TestWaitBeginsAnew(t *testing.T) {
	opts, err := proto.Marshal(&heddlev1.JobOptions{WaitTimeout: durationpb.New(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		end  model.Report
		want time.Duration
	}{
		{model.Report{Ending: model.EndFailed}, time.Hour}, {model.Report{Ending: model.EndSnoozed}, time.Hour},
		{model.Report{Ending: model.EndReleased}, time.Hour}, {model.Report{Ending: model.EndTimeout}, time.Hour},
		{model.Report{Ending: model.EndFailed, Final: true}, 0}, {model.Report{Ending: model.EndSucceeded}, 0}, {model.Report{Ending: model.EndCancelled}, 0},
	} {
		var f model.Finish
		applyPolicy(&f, attemptEnd{Report: c.end}, leasedJob{maxAttempts: 3, opts: opts}, 0, 0)
		if f.WaitTimeout != c.want {
			t.Errorf("%+v: waits %s, want %s", c.end, f.WaitTimeout, c.want)
		}
	}
}

// A job whose lost attempt was long waits for a random delay instead of running alone.
func TestDelayAfterALostWorker(t *testing.T) {
	const now = int64(1e12)
	plain := leasedJob{attempt: 1, maxAttempts: 10, losses: 1}
	with := func(change func(*leasedJob)) leasedJob {
		job := plain
		change(&job)
		return job
	}
	for _, c := range []struct {
		name         string
		job          leasedJob
		ran, silence time.Duration
		want         time.Duration // 0 if the job is retried at once, alone if it was lost before
	}{
		{"second loss", plain, time.Minute, 15 * time.Second, 15 * time.Second},
		{"third loss", with(func(j *leasedJob) { j.losses = -2 }), time.Minute, 15 * time.Second, time.Minute},
		{"first loss", with(func(j *leasedJob) { j.losses = 0 }), time.Minute, 15 * time.Second, 0},
		{"a quick death under a long TTL", plain, 5 * time.Minute, 5*time.Minute - time.Second, 0},
		{"five attempts, renewed by steps", with(func(j *leasedJob) { j.opts = fixedPolicy(t, 5, time.Second) }), time.Minute, 0, 0},
		{"a deadline", with(func(j *leasedJob) { j.deadlineAt = now + 8e6 }), time.Minute, 0, 2 * time.Second},
		{"a flow", with(func(j *leasedJob) { j.flags, j.opts = model.FlagFlow, fixedPolicy(t, 1, time.Second) }), time.Minute, 0, 15 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			found := raftsched.End{Reason: raftsched.EndLost, Lease: fsm.Lease{GrantedAt: now - c.ran.Microseconds()}, Silence: c.silence}
			f := model.Finish{DelayReplacesIsolation: true} // of an earlier try
			applyPolicy(&f, unreportedEnd(found, now), c.job, now, 0.5)
			if !f.WillRetry || f.Delay != c.want || f.DelayReplacesIsolation != (c.want > 0) {
				t.Errorf("retry %t after %v, instead of running alone: %t; want %v", f.WillRetry, f.Delay, f.DelayReplacesIsolation, c.want)
			}
		})
	}
}

func TestStoredStepResetsTheCachedLosses(t *testing.T) {
	var c Completer
	lease := fsm.Lease{Job: jobID(1), ID: 4}
	c.leased.put(lease.Job, leasedJob{leaseID: lease.ID, maxAttempts: 10, losses: -5})
	c.RaiseMaxAttempts(lease, 15)
	jobs := make([]leasedJob, 1)
	c.leased.find([]fsm.Lease{lease}, jobs)
	if jobs[0].losses != 0 || jobs[0].maxAttempts != 15 {
		t.Errorf("%+v", jobs[0])
	}
}

func TestAWriteWithinARoundResetsTheCachedLosses(t *testing.T) {
	c, _, keeper := testCompleter(t, nil)
	lease := fsm.Lease{Job: jobID(1), ID: 4}
	c.leased.put(lease.Job, leasedJob{leaseID: lease.ID, losses: -3})
	stored := &item{lease: lease, call: &reportCall{unanswered: 1, results: make([]model.Reported, 1), done: make(chan struct{})}}
	(&flusher{c: c}).afterCommit([]*item{stored}, []model.Finish{{Ending: model.EndStored}}, make([]model.Flushed, 1), &model.Effects{}, keeper.Begin())
	jobs := make([]leasedJob, 1)
	if missing := c.leased.find([]fsm.Lease{lease}, jobs); len(missing) > 0 || jobs[0].losses != 0 {
		t.Errorf("%+v", jobs[0])
	}
}

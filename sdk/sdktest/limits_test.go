package sdktest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var letter = heddle.NewKind[string, heddle.None]("letter", heddle.JobOptions{Uses: []string{"smtp/a"}})

// submitAll submits a job for each name.
func submitAll(e *sdktest.Engine, names ...string) {
	for _, name := range names {
		e.Submit(letter.Job(name))
	}
}

func wantCalls(t *testing.T, e *sdktest.Engine, when, want string) {
	t.Helper()
	if got := strings.Join(sdktest.Calls(e, letter), " "); got != want {
		t.Errorf("%s: %q ran, want %q", when, got, want)
	}
}

// A rate holds jobs back until the clock has moved on, and a higher one lets them start.
func TestRate(t *testing.T) {
	for _, smooth := range []bool{false, true} {
		e := sdktest.New(t)
		sdktest.Stub(e, letter, heddle.None{})
		e.PutLimit(heddle.Limit{Match: "*", Rate: 1, Per: time.Hour})
		e.PutLimit(heddle.Limit{Match: "queue/*", Rate: heddle.Unlimited})
		e.PutLimit(heddle.Limit{Match: "kind/*", Rate: heddle.Unlimited})
		e.PutLimit(heddle.Limit{Match: "smtp/*", Rate: 2, Per: time.Minute, Smooth: smooth})
		submitAll(e, "a", "b", "c", "d", "e", "f")
		last := e.Submit(letter.Job("g"))
		e.Drain()
		if smooth {
			wantCalls(t, e, "at once", "a")
			e.Advance(30 * time.Second)
		}
		wantCalls(t, e, "in the first minute", "a b")
		if why := last.Explain(""); len(why) != 1 || why[0].Code != "limit" || !strings.Contains(why[0].Text, "smtp/a") {
			t.Errorf("explained: %v", why)
		}
		e.Advance(time.Minute)
		wantCalls(t, e, "a minute later", "a b c d")
		e.PutLimit(heddle.Limit{Match: "smtp/a", Rate: heddle.Unlimited})
		e.Drain()
		wantCalls(t, e, "without the limit", "a b c d e f g")
	}
}

// A provider that turns one job away is closed for the others too, which then go first.
func TestThrottled(t *testing.T) {
	e := sdktest.New(t)
	refuses := true
	letter.Do(e, func(context.Context, string) error {
		if refuses {
			refuses = false
			return heddle.Throttled("smtp/a", time.Hour)
		}
		return nil
	})
	submitAll(e, "a", "b")
	other := e.Submit(letter.Job("c", heddle.JobOptions{Uses: []string{"smtp/b"}}))
	e.Drain()
	e.Advance(59 * time.Minute)
	wantCalls(t, e, "while it is closed", "a")
	if why := other.Explain(""); why[0].Code != "limit" || !strings.HasPrefix(why[0].Text, "smtp/a is closed until ") {
		t.Errorf("explained: %v", why)
	}
	e.Advance(time.Minute)
	wantCalls(t, e, "when it opens", "a b c a")
}

func TestThrottledForADay(t *testing.T) {
	e := sdktest.New(t)
	sdktest.Fail(e, letter, heddle.Throttled("smtp/a", time.Hour))
	run := e.Submit(letter.Job("a"))
	e.Drain()
	e.Advance(23 * time.Hour)
	run.Want(map[string]heddle.Outcome{"": 0})
	e.Advance(time.Hour)
	run.Want(map[string]heddle.Outcome{"": heddle.Failed})
	if err := run.Error(""); !strings.HasPrefix(err, "smtp/a has throttled the job 25 times since ") {
		t.Errorf("error: %s", err)
	}
}

// A handler that has other jobs run meanwhile takes a place.
func TestRunning(t *testing.T) {
	e := sdktest.New(t)
	e.PutLimit(heddle.Limit{Match: "smtp/a", Running: 2})
	letter.Do(e, func(_ context.Context, name string) error {
		switch name {
		case "a":
			e.Drain()
			wantCalls(t, e, "when the second one has ended", "a b c")
		case "b":
			e.Drain()
			wantCalls(t, e, "while two run", "a b")
		}
		return nil
	})
	submitAll(e, "a", "b", "c")
	e.Drain()
	wantCalls(t, e, "in the end", "a b c")
}

func TestSkippedEmailsDoNotUseUpARate(t *testing.T) {
	e := sdktest.New(t)
	letter.Do(e, func(_ context.Context, name string) error {
		if name == "buyer" {
			return heddle.Skip("has bought")
		}
		return nil
	})
	e.PutLimit(heddle.Limit{Match: "smtp/a", Rate: 2, Per: time.Hour})
	submitAll(e, "a", "buyer", "buyer", "b", "c")
	e.Drain()
	wantCalls(t, e, "in the first hour", "a buyer buyer b")
}

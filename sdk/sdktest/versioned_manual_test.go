package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// changedFlow is one run of a flow whose releases take turns. It records the effects of steps and children.
type changedFlow struct {
	*sdktest.Engine
	effects []string
}

// flowRelease registers the code of one release.
type flowRelease func(c *changedFlow)

// manualChange is a change that follows the advice in a row of the table in docs/changing-flows.md.
type manualChange struct {
	row      string // how the row begins
	releases []flowRelease
	// effects has the results of a run on the first release and on the last. A mixed run must have one of them.
	effects [2]string
	// waitReason is why a flow that has used something new waits after a rollback. If it is empty, no flow may wait.
	waitReason string
}

const needsNewerCode = "waits for newer code"

func (c *changedFlow) effect(f *heddle.Flow, step string, value any) error {
	return heddle.DoStep(f, step, func(context.Context) error {
		c.effects = append(c.effects, fmt.Sprint(value))
		return nil
	})
}

// releaseOf returns a release whose flow runs body between two sleeps.
func releaseOf(body func(c *changedFlow, f *heddle.Flow) error, known ...string) flowRelease {
	return func(c *changedFlow) {
		readerFlow.Versioned(known...).Do(c, func(f *heddle.Flow, _ heddle.None) error {
			f.Sleep("before", time.Hour)
			err := body(c, f)
			f.Sleep("after", time.Hour)
			return err
		})
	}
}

// callsRelease returns a release that makes the old calls or, behind a Since, the new ones if there are any.
func callsRelease(oldCalls, newCalls string) flowRelease {
	var known []string
	if newCalls != "" {
		known = []string{"v2"}
	}
	return releaseOf(func(c *changedFlow, f *heddle.Flow) (err error) {
		calls := oldCalls
		if newCalls != "" && f.Since("v2") {
			calls = newCalls
		}
		for call := range strings.FieldsSeq(calls) {
			switch name, _, _ := strings.Cut(call, "="); name {
			case "wait":
				f.Sleep(name, time.Hour)
			case "race":
				f.First(name, heddle.For(time.Hour))
			case "undo":
				f.Undo(func() error { return c.effect(f, name, call) })
			case "fail":
				return heddle.NoRetry(errors.New("sold out"))
			case "reject":
				workMessage.Take(f).Reply(nil, errors.New("closed"))
			case "accept":
				workMessage.Take(f)
			default:
				err = errors.Join(err, c.effect(f, name, call))
			}
		}
		return err
	}, known...)
}

func changedCalls(row, oldCalls, newCalls, oldEffects, newEffects string) manualChange {
	return manualChange{row, []flowRelease{callsRelease(oldCalls, ""), callsRelease(oldCalls, newCalls)}, [2]string{oldEffects, newEffects}, needsNewerCode}
}

// childRelease returns a release that passes a value to a child, which runs an hour later and returns that value.
func childRelease[T any](args func(*heddle.Flow) T, read func(T) any, known ...string) flowRelease {
	child := heddle.NewKind[T, T]("child", heddle.JobOptions{Delay: time.Hour}).Versioned(known...)
	return func(c *changedFlow) {
		child.Handle(c, func(_ context.Context, value T) (T, error) {
			c.effects = append(c.effects, fmt.Sprint(read(value)))
			return value, nil
		})
		releaseOf(func(_ *changedFlow, f *heddle.Flow) error {
			_, err := child.Run(f, args(f))
			return err
		}, known...)(c)
	}
}

// resultRelease returns a release that stores a value as a step's result, and uses it an hour later.
func resultRelease[T any](value T, read func(T) any, known ...string) flowRelease {
	return releaseOf(func(c *changedFlow, f *heddle.Flow) error {
		stored, err := heddle.RunStep(f, "load", func(context.Context) (T, error) { return value, nil })
		f.Sleep("wait", time.Hour)
		return errors.Join(err, c.effect(f, "use", read(stored)))
	}, known...)
}

func fixedArgs[T any](value T) func(*heddle.Flow) T { return func(*heddle.Flow) T { return value } }

func argsSince[T any](before, after T) func(*heddle.Flow) T {
	return func(f *heddle.Flow) T {
		if f.Since("v2") {
			return after
		}
		return before
	}
}

func manualChanges() map[string]manualChange {
	type (
		plain    struct{ Total int }
		withFee  struct{ Total, Fee int }
		withUUID struct {
			Total  int
			Coupon uuid.UUID `json:",omitzero"`
		}
		renamed struct {
			Cents int `json:"Total"`
		}
	)
	total := func(v plain) any { return v.Total }
	addFee := func(v withFee) any { return v.Total + v.Fee }
	ignoreFee := func(v withFee) any { return v.Total }
	plainChild := childRelease(fixedArgs(plain{10}), total)
	const calls = "add, remove, move or rename a call"
	return map[string]manualChange{
		"added call":   changedCalls(calls, "pay wait", "check pay wait", "pay", "check pay"),
		"removed call": changedCalls(calls, "check wait pay", "wait pay", "check pay", "pay"),
		"moved call":   changedCalls(calls, "pay wait", "wait pay", "pay", "pay"),
		"renamed call": changedCalls(calls, "pay wait", "charge wait", "pay", "charge"),
		"added undo":   changedCalls(calls, "pay wait fail", "undo pay wait fail", "pay failed", "pay undo failed"),
		"early return": changedCalls(calls, "wait pay", "fail", "pay", "failed"),
		"rejection":    changedCalls(calls, "accept wait pay", "reject wait", "pay", ""),
		"fee":          changedCalls("change a value", "pay=10 wait book=10", "pay=12 wait book=12", "pay=10 book=10", "pay=12 book=12"),
		"child arguments": {"change the arguments", []flowRelease{
			plainChild, childRelease(argsSince(plain{10}, plain{12}), total, "v2"),
		}, [2]string{"10", "12"}, needsNewerCode},
		"added field that is not set": {"add a field", []flowRelease{
			plainChild, childRelease(fixedArgs(withUUID{Total: 10}), func(v withUUID) any { return v.Total }),
		}, [2]string{"10", "10"}, ""},
		"added field of a child": {"add a field", []flowRelease{
			plainChild, childRelease(argsSince(withFee{10, 0}, withFee{10, 2}), addFee, "v2"),
		}, [2]string{"10", "12"}, needsNewerCode},
		"added field of a result": {"add a field", []flowRelease{
			resultRelease(plain{10}, total), resultRelease(withFee{10, 2}, addFee),
		}, [2]string{"10", "12"}, needsNewerCode},
		"removed field of a result": {"remove a field |", []flowRelease{
			resultRelease(withFee{10, 2}, addFee), resultRelease(withFee{10, 2}, ignoreFee), resultRelease(plain{10}, total, "fee"),
		}, [2]string{"12", "10"}, ""},
		"field of a child that is no longer set": {"remove a field that", []flowRelease{
			childRelease(fixedArgs(withFee{10, 2}), addFee), childRelease(fixedArgs(withFee{10, 2}), ignoreFee),
			childRelease(argsSince(withFee{10, 2}, withFee{10, 0}), ignoreFee, "v2"),
		}, [2]string{"12", "10"}, needsNewerCode},
		"removed field of a child": {"remove a field that", []flowRelease{
			childRelease(argsSince(withFee{10, 2}, withFee{10, 0}), ignoreFee, "v2"), childRelease(argsSince(plain{10}, plain{10}), total, "v2", "Fee"),
		}, [2]string{"10", "10"}, ""},
		"renamed field": {"rename a field", []flowRelease{
			plainChild, childRelease(fixedArgs(renamed{10}), func(v renamed) any { return v.Cents }),
		}, [2]string{"10", "10"}, ""},
		"step body": {"change the body", []flowRelease{callsRelease("wait pay=10", ""), callsRelease("wait pay=12", "")}, [2]string{"pay=10", "pay=12"}, ""},
		"duration": {"change a duration", []flowRelease{callsRelease("wait pay", ""), releaseOf(func(c *changedFlow, f *heddle.Flow) error {
			f.Sleep("wait", time.Minute)
			return c.effect(f, "pay", "pay")
		})}, [2]string{"pay", "pay"}, ""},
		"added signal": {"add a signal", []flowRelease{callsRelease("race pay", ""), releaseOf(func(c *changedFlow, f *heddle.Flow) error {
			f.First("race", workMessage, heddle.For(time.Hour))
			return c.effect(f, "pay", "pay")
		})}, [2]string{"pay", "pay"}, "the code no longer waits for that event"},
	}
}

// play runs a flow for four hours. Bit n of turns says whether the newer of two releases has hour n. That release then stays.
func (change manualChange) play(t *testing.T, releases []flowRelease, turns int) (effects string) {
	t.Helper()
	c := &changedFlow{Engine: sdktest.New(t)}
	c.AllowStuck()
	run := c.Submit(readerFlow.Job(heddle.None{}))
	_ = sdktest.Post(run, workMessage, "hello") // only a reply has an error
	for hour := range 4 {
		isNewer := turns >> hour & 1
		releases[isNewer](c)
		if isNewer == 1 {
			must(t, c.Preview().Err())
		}
		c.Advance(time.Duration(min(hour, 1)) * time.Hour)
		if why := run.Stuck(""); why != "" && (isNewer == 1 || change.waitReason == "" || !strings.Contains(why, change.waitReason)) {
			t.Fatalf("turns %04b: stuck in hour %d: %s", turns, hour, why)
		}
	}
	releases[1](c)
	c.Advance(4 * time.Hour)
	if outcome := run.Outcome(""); outcome != heddle.Succeeded {
		c.effects = append(c.effects, outcome.String())
	}
	return strings.Join(c.effects, " ")
}

func TestEveryChangeInTheManualSurvivesADeployAndARollback(t *testing.T) {
	manual, err := os.ReadFile("../../docs/changing-flows.md")
	must(t, err)
	_, table, _ := strings.Cut(string(manual), "| change | what to do |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	untested := strings.Split(table, "\n")
	for name, change := range manualChanges() {
		untested = slices.DeleteFunc(untested, func(row string) bool { return strings.HasPrefix(row, "| "+change.row) })
		t.Run(name, func(t *testing.T) {
			var all []string
			for older := range len(change.releases) - 1 {
				for turns := range 1 << 4 {
					effects := change.play(t, change.releases[older:], turns)
					if !slices.Contains(change.effects[:], effects) {
						t.Errorf("release %d, turns %04b: the effects are %q, want one of %q", older, turns, effects, change.effects)
					}
					all = append(all, effects)
				}
			}
			same(t, "effects without a deploy", []string{all[0], all[len(all)-1]}, change.effects[:]...)
		})
	}
	if len(untested) > 0 {
		t.Errorf("these rows have no test: %q", untested)
	}
}

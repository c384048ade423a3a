package live

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

func numbered(n int) (id uid.Workflow) {
	binary.BigEndian.PutUint32(id[:], uint32(n))
	return id
}

func success(n int, result string) *model.Effects {
	id := numbered(n)
	return &model.Effects{Ended: []uid.Workflow{id}, Succeeded: []model.Success{{Run: id, HasResult: true, Result: []byte(result)}}}
}

// answer waits up to a second for one run, and says what its caller learns.
func answer(e *Ends, n int, submitted time.Time) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	switch ends := e.Await(ctx, []uid.Workflow{numbered(n)}, []time.Time{submitted}); {
	case len(ends) == 0:
		return "open"
	case !ends[0].GetSucceeded():
		return "ask the tables"
	case !ends[0].GetHasResult():
		return "succeeded"
	default:
		return fmt.Sprintf("succeeded with %s", ends[0].GetResult())
	}
}

// A run is said to be open only if its end cannot have been missed, and to have succeeded only while that is so.
func TestEndsSayOnlyWhatTheyKnow(t *testing.T) {
	one := []uid.Workflow{numbered(1)}
	for name, c := range map[string]struct {
		then func(e *Ends)
		want string
	}{
		"nothing happens":  {func(*Ends) {}, "open"},
		"another run ends": {func(e *Ends) { e.Note(success(2, "7")) }, "open"},
		"it succeeds":      {func(e *Ends) { e.Note(success(1, "7")) }, "succeeded with 7"},
		"a large result":   {func(e *Ends) { e.Note(success(1, strings.Repeat("7", maxCachedResultBytes+1))) }, "succeeded"},
		"it fails":         {func(e *Ends) { e.Note(&model.Effects{Ended: one}) }, "ask the tables"},
		"it runs again": {func(e *Ends) {
			e.Note(success(1, "7"))
			e.Note(&model.Effects{Touched: one})
		}, "ask the tables"},
		"another leader was there": {func(e *Ends) {
			time.Sleep(time.Millisecond)
			e.Forget()
		}, "ask the tables"},
		"nobody has asked for long": {func(e *Ends) {
			time.Sleep(2 * endsIdleTimeout)
			e.Note(success(1, "7"))
		}, "ask the tables"},
		"many end after it": {func(e *Ends) {
			e.Note(success(1, "7"))
			time.Sleep(time.Millisecond)
			for n := range 2*maxEndsPerGeneration + 2 {
				e.Note(success(n+2, ""))
			}
		}, "ask the tables"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var e Ends
				if got := answer(&e, 1, time.Now().Add(-time.Second)); got != "ask the tables" {
					t.Fatalf("before anything was kept: %s", got)
				}
				submitted := time.Now()
				c.then(&e)
				if got := answer(&e, 1, submitted); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
				if len(e.waiters) > 0 || len(e.current)+len(e.previous) > 2*maxEndsPerGeneration {
					t.Errorf("%d waits and %d ends are left", len(e.waiters), len(e.current)+len(e.previous))
				}
			})
		})
	}
}

func TestEndsWakeThoseWhoWait(t *testing.T) {
	for want, then := range map[string]func(*Ends){
		"succeeded with 7": func(e *Ends) { e.Note(success(1, "7")) },
		"ask the tables":   (*Ends).Forget,
	} {
		synctest.Test(t, func(t *testing.T) {
			var e Ends
			began, got := time.Now(), make(chan string)
			for range 2 {
				go func() { got <- answer(&e, 1, began) }()
			}
			synctest.Wait()
			then(&e)
			if a, b := <-got, <-got; a != want || b != want || time.Since(began) > 0 {
				t.Errorf("%q and %q after %v, want %q at once", a, b, time.Since(began), want)
			}
		})
	}
}

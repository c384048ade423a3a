package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
)

// journal gathers what the actors and their proxies do during one play, and holds what the case has planned for them.
type journal struct {
	ctx   context.Context // ends with the play
	fail  context.CancelCauseFunc
	began time.Time

	secret string

	mu      sync.Mutex
	toHold  []string
	scripts map[string][]json.RawMessage // for the next effects, by name
	faults  []fault                      // those still to come

	effects       []*effect
	interruptions []string           // the reasons that no move has seen yet
	responses     map[int]outputLine // by the ids of commands
	answered      map[string]int     // how many calls of each method the engine has answered
	pollsClosed   uint64             // the highest number in the heartbeats that it has answered
	rounds        []*heddlev1.LeasedRound
	declines      []*heddlev1.AttemptReport
	story         []string
}

// effect is one that an actor has begun.
type effect struct {
	outputLine
	actor  *process
	isHeld bool
}

func newJournal(ctx context.Context, c *testCase) *journal {
	j := &journal{
		began: time.Now(), toHold: slices.Clone(c.Hold), scripts: maps.Clone(c.Resume), faults: slices.Clone(c.Faults),
		responses: map[int]outputLine{}, answered: map[string]int{},
	}
	if c.Want != nil {
		j.secret = c.Want.Secret
	}
	j.ctx, j.fail = context.WithCancelCause(ctx)
	return j
}

// note adds a line to the story.
func (j *journal) note(format string, args ...any) {
	line := fmt.Sprintf("%6.2fs %.1200s", time.Since(j.began).Seconds(), strings.TrimSpace(fmt.Sprintf(format, args...)))
	j.locked(func() { j.story = append(j.story, line) })
}

func (j *journal) locked(do func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	do()
}

// withStory adds the beginning of the story to an error. A play that hangs only repeats itself later.
func (j *journal) withStory(err error) error {
	const maxLines = 80
	j.mu.Lock()
	defer j.mu.Unlock()
	return fmt.Errorf("%w\n\n%s", err, strings.Join(j.story[:min(len(j.story), maxLines)], "\n"))
}

func (j *journal) addLine(from *process, line outputLine) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case line.Effect != "":
		j.addEffect(&effect{outputLine: line, actor: from})
	case line.Interrupted != "":
		// The line may be read so late that its effect belongs to an earlier play.
		if slices.ContainsFunc(j.effects, func(e *effect) bool { return e.actor == from && e.ID == line.ID }) {
			j.interruptions = append(j.interruptions, line.Interrupted)
		}
	default:
		j.responses[line.Done] = line
	}
}

// addEffect holds or resumes an effect, as the case has planned. The caller holds mu.
func (j *journal) addEffect(e *effect) {
	j.effects = append(j.effects, e)
	if i := slices.Index(j.toHold, e.Effect); i >= 0 {
		j.toHold = slices.Delete(j.toHold, i, i+1)
		e.isHeld = true
		return
	}
	var script json.RawMessage
	if planned := j.scripts[e.Effect]; len(planned) > 0 {
		script = planned[0]
		j.scripts[e.Effect] = planned[1:]
	}
	e.resume(script)
}

// resume lets the effect end with a script. Without one, its value is its name. The caller holds the journal's mu.
func (e *effect) resume(script json.RawMessage) {
	if script == nil {
		script = toJSON([]object{{"value": e.Effect}})
	}
	e.isHeld = false
	e.actor.send(object{"do": "resume", "id": e.ID, "script": script})
}

// heldEffects returns those with a name. The caller holds mu.
func (j *journal) heldEffects(name string) []*effect {
	return slices.DeleteFunc(slices.Clone(j.effects), func(e *effect) bool { return !e.isHeld || e.Effect != name })
}

// await waits until a condition is true. It calls that with mu held.
func (j *journal) await(condition func() bool) error {
	return j.poll(func() bool {
		j.mu.Lock()
		defer j.mu.Unlock()
		return condition()
	})
}

// poll waits until a condition is true or the play has ended.
func (j *journal) poll(condition func() bool) error {
	if await.Poll(j.ctx, await.True(condition)) != nil {
		return context.Cause(j.ctx)
	}
	return nil
}

// awaitHeartbeats waits until the engine has answered n more heartbeats.
func (j *journal) awaitHeartbeats(n int) error {
	var before int
	j.locked(func() { before = j.answered["Heartbeat"] })
	return j.await(func() bool { return j.answered["Heartbeat"] >= before+n })
}

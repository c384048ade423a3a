package conformance

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

var patience = flag.Duration("patience", 3*time.Minute, "how long one play of a case may take")

// suite plays cases with one actor.
type suite struct {
	actor   program
	engines engines // for the cases that need none of their own

	mu   sync.Mutex
	idle map[stageKey][]*stage
}

// stageKey is what plays have to have in common to share a stage.
type stageKey struct {
	actors [2]program
	setup  setup
}

// cast says who plays. With a second actor they take turns, beginning with the one whose index is first.
type cast struct {
	actors [2]program
	first  int
}

func newSuite(t *testing.T, e engines, actor program) *suite {
	s := &suite{actor: actor, engines: e, idle: map[stageKey][]*stage{}}
	t.Cleanup(func() {
		for _, stages := range s.idle {
			for _, idle := range stages {
				idle.close()
			}
		}
	})
	return s
}

// runSuite plays all cases for which an actor has the features, as subtests. It returns the features that it lacks.
func runSuite(t *testing.T, actor program) []feature {
	s := newSuite(t, startEngine(t, time.Hour), actor)
	lacking := s.lackingFeatures(t)
	cases := readCases(t)
	leftOut := 0
	for _, c := range cases {
		if c.needsAny(lacking) {
			leftOut++
			continue
		}
		s.addSubtests(t, c)
	}
	t.Logf("%d of %d cases need features that the actor lacks", leftOut, len(cases))
	return lacking
}

func (s *suite) lackingFeatures(t *testing.T) []feature {
	var names []string
	err := s.play(t, &testCase{}, cast{actors: [2]program{s.actor}}, func(p *play) error {
		names = p.stage.tested().lacks
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return featuresNamed(t, names)
}

func (s *suite) addSubtests(t *testing.T, c *testCase) {
	add := func(suffix string, run func(*testing.T, *testCase) error) {
		t.Run(c.group+"/"+c.Name+suffix, func(t *testing.T) {
			t.Parallel()
			if err := run(t, c); err != nil {
				t.Error(err)
			}
		})
	}
	add("", s.playAlone)
	for _, action := range c.AtEveryWrite {
		add(", "+action, func(t *testing.T, c *testCase) error { return s.playAtEveryWrite(t, c, action) })
	}
	if s.actor != goActor && c.isFlow() && c.group != "branches" && !c.OneLanguage {
		add(", in turns with Go", s.playInTurns)
	}
}

func (s *suite) playAlone(t *testing.T, c *testCase) error {
	return s.play(t, c, cast{actors: [2]program{s.actor}}, nil)
}

func (s *suite) playAtEveryWrite(t *testing.T, c *testCase, action string) error {
	for skipped := 0; ; skipped++ {
		faulty := *c
		faulty.Faults = []fault{{At: "write", Skip: skipped, Do: action}}
		err := s.playAlone(t, &faulty)
		if errors.Is(err, errFaultNotReached) && skipped > 0 {
			return nil
		}
		if err != nil {
			return fmt.Errorf("at write %d: %w", skipped+1, err)
		}
	}
}

// play plays a case once. If it passes and inspect is not nil, that may look at what it has left.
func (s *suite) play(t *testing.T, c *testCase, who cast, inspect func(*play) error) error {
	e := s.enginesFor(t, c)
	ctx, cancel := context.WithTimeoutCause(t.Context(), *patience, fmt.Errorf("this has not happened within %v", *patience))
	defer cancel()
	j := newJournal(ctx, c)
	key := stageKey{actors: who.actors, setup: c.Setup}
	on, err := s.stageFor(e, key, j)
	if err == nil {
		variables := map[string]string{"queue": on.queue, "unique": rand.Text(), "file": filepath.Join(t.TempDir(), "unblocked")}
		err = perform(&play{journal: j, stage: on, testCase: c, variables: variables}, who.first, inspect)
	}
	cancel()

	endedWell := err == nil || errors.Is(err, errFaultNotReached)
	if endedWell && c.Setup.Engine == "" && !on.tested().settledActor().mayExit.Load() {
		s.mu.Lock()
		s.idle[key] = append(s.idle[key], on)
		s.mu.Unlock()
	} else {
		on.close()
	}
	if err != nil {
		return j.withStory(err)
	}
	return nil
}

func perform(p *play, first int, inspect func(*play) error) error {
	if p.testCase.hasWord("release") || p.testCase.hasWord("deploy") {
		if err := p.deploy(0); err != nil {
			return err
		}
	}
	if err := p.beginWith(first); err != nil {
		return err
	}
	if err := p.run(); err != nil || inspect == nil {
		return err
	}
	return inspect(p)
}

func (s *suite) enginesFor(t *testing.T, c *testCase) engines {
	switch c.Setup.Engine {
	case "cluster":
		return startCluster(t)
	case "impatient":
		return startEngine(t, shortTTL)
	}
	return s.engines
}

// stageFor returns an idle stage or a new one, which writes to a journal from now on.
func (s *suite) stageFor(e engines, key stageKey, j *journal) (*stage, error) {
	s.mu.Lock()
	idle := s.idle[key]
	if len(idle) == 0 {
		s.mu.Unlock()
		return startStage(e, key.setup, key.actors, j)
	}
	defer s.mu.Unlock()
	s.idle[key] = idle[1:]
	idle[0].journal.Store(j)
	return idle[0], nil
}

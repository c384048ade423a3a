package dispatch

import (
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/heddle-io/heddle/internal/test/mutants"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// smallConfig draws small bounds, so that windows overflow, shrink and are forgotten all the time.
func smallConfig(choose func(int, string) int) Config {
	c := Config{
		Window:     2 + choose(8, "window"),
		MaxRows:    20 + choose(60, "max rows"),
		MaxStreams: 100,
		Horizon:    1_000_000,
	}
	if choose(8, "defaults") == 0 {
		return Config{}
	}
	if choose(3, "few streams") == 0 {
		c.MaxStreams = 6
	}
	if choose(3, "short memory") == 0 {
		c.MaxTombstones = 3
	}
	return c
}

func TestNothingIsRunTwiceOrLost(t *testing.T) {
	matched := 0
	rapid.Check(t, func(rt *rapid.T) {
		choose := func(n int, what string) int { return rapid.IntRange(0, n-1).Draw(rt, what) }
		w := newWorld(choose, smallConfig(choose))
		if err := w.live(rounds.Of(80, 200)); err != nil {
			rt.Fatal(err)
		}
		matched += w.sent
	})
	if matched == 0 {
		t.Fatal("no history matched anything")
	}
}

func history(seed uint64, steps int) error {
	r := rand.New(rand.NewPCG(seed, 1))
	choose := func(n int, _ string) int { return r.IntN(n) }
	w := newWorld(choose, smallConfig(choose))
	return w.live(steps)
}

func TestLongHistories(t *testing.T) {
	for seed := range rounds.Of[uint64](2, 40) {
		if err := history(seed, 3_000); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// Many short histories catch the mutants in testdata/mutants.txt.
func TestShortHistories(t *testing.T) {
	for seed := range rounds.Of[uint64](30, 300) {
		if err := history(seed, 400); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// TestMutants checks the deliberate bugs in testdata/mutants.txt. "make test-mutants" also compiles and runs them.
func TestMutants(t *testing.T) { mutants.Check(t, "../..") }

package drawn_test

import (
	"flag"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

var (
	deployCases = flag.Uint64("deploy.cases", 0, "how many cases TestVersionedFlowsSurviveDeploys plays of each scenario; 0: as the round says")
	deploySeed  = flag.Uint64("deploy.seed", 1, "the seed of the first of them")
)

// scenario plays the case with a seed, and returns what went wrong.
type scenario func(t *testing.T, seed uint64) error

// rollingDeploys has three releases and their rollbacks, all of them versioned.
func rollingDeploys(t *testing.T, seed uint64) error {
	w := newFleet(t, seed)
	w.rollOutChanges()
	err := w.finishOn(withAllChanges)
	if err == nil && w.hasRunTwice {
		return w.failure("has run its function twice in one round, to guess its branch")
	}
	return err
}

// versionedInMidRun has the same releases without Versioned, and adds that afterwards. The earlier releases may
// already have done harm, so a case counts only if the flow ends correctly when its kind stays as it was.
func versionedInMidRun(t *testing.T, seed uint64) error {
	play := func(becomesVersioned bool) error {
		w := newFleet(t, seed)
		w.isVersioned, w.fieldRelease = false, 0
		w.rollOutChanges()
		for _, isVersioned := range []bool{becomesVersioned, false, becomesVersioned} {
			w.isVersioned = isVersioned
			w.runFor(w.random.IntN(3), withAllChanges)
		}
		return w.finishOn(withAllChanges)
	}
	if err := play(true); err != nil && play(false) == nil {
		return err
	}
	return nil
}

// cleanupInTwoReleases removes the old branches, and then the calls of Since.
func cleanupInTwoReleases(t *testing.T, seed uint64) error {
	w := newFleet(t, seed)
	w.runFor(w.random.IntN(3), withAllChanges, withoutOldBranches)
	w.runFor(3, withoutOldBranches, withoutSince)
	return w.finishOn(withoutSince)
}

// cleanupInOneRelease removes both at once, which the manual warns against.
func cleanupInOneRelease(t *testing.T, seed uint64) error {
	w := newFleet(t, seed)
	w.runFor(4, withAllChanges, withoutSince)
	return w.finishOn(withoutSince)
}

// With mixed workers, rollbacks, crashes and cancels, no flow has a wrong effect, and none is stuck once the newest release runs.
func TestVersionedFlowsSurviveDeploys(t *testing.T) {
	cases := *deployCases
	if cases == 0 {
		cases = rounds.OfThree[uint64](50, 200, 5000)
	}
	for name, play := range map[string]scenario{"rolling": rollingDeploys, "mid-run": versionedInMidRun, "cleanup": cleanupInTwoReleases} {
		t.Run(name, func(t *testing.T) {
			for seed := *deploySeed; seed < *deploySeed+cases; seed++ {
				if err := play(t, seed); err != nil {
					t.Fatalf("case %d: %v", seed, err)
				}
			}
		})
	}
}

func TestRemovingSinceNeedsTwoReleases(t *testing.T) {
	const maxCases = 20_000
	for seed := uint64(1); seed <= maxCases; seed++ {
		if err := cleanupInOneRelease(t, seed); err != nil {
			t.Logf("case %d fails: %.60q", seed, err)
			return
		}
	}
	t.Fatalf("%d cases pass", maxCases)
}

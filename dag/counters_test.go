package dag

import "testing"

func TestToleranceAllowsExactlyItsPercentage(t *testing.T) {
	const total = 30_000
	for hundredths := int32(1); hundredths < 10_000; hundredths++ {
		tolerance := Tolerance{Percent: float64(hundredths) / 100}
		allowed := 3 * hundredths
		if tolerance.exceededBy(allowed, total) || !tolerance.exceededBy(allowed+1, total) {
			t.Fatalf("%v%% of %d does not allow exactly %d failures", tolerance.Percent, total, allowed)
		}
		if tolerance.exceededBy(0, 0) {
			t.Fatalf("an empty batch exceeds %v%%", tolerance.Percent)
		}
	}
}

func TestAllowedFailuresIsTheLargestCountThatIsTolerated(t *testing.T) {
	for _, tolerance := range []Tolerance{{}, {Count: 3}, {Percent: 0.1}, {Percent: 2.3}, {Percent: 100}} {
		for total := range int32(3001) {
			allowed := (&Node{Total: total, Tolerance: tolerance}).AllowedFailures()
			if allowed < 0 || tolerance.exceededBy(allowed, total) || !tolerance.exceededBy(allowed+1, total) {
				t.Fatalf("%+v allows %d failures of %d", tolerance, allowed, total)
			}
		}
	}
}

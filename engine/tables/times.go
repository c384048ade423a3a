package tables

import (
	"math"
	"math/bits"
	"time"
)

// Times counts how long attempts ran and waited, by step. Each doubling of a duration has eight
// steps, so a percentile is at most 6% off. In stats_minutely.times, an element has the step above
// its 40th bit and the count below; the steps of waits begin at waitSteps.
type Times map[uint16]int64

const (
	waitSteps = 512
	countBits = 40
	// timeUnit is the width of the first steps.
	timeUnit = 100 * time.Microsecond
)

// step returns the step of a duration: its magnitude and its first three bits below that.
func step(d time.Duration) uint16 {
	n := uint64(max(d, 0) / timeUnit)
	shift := max(bits.Len64(n)-4, 0)
	return uint16(shift<<3) + uint16(n>>shift)
}

// middle returns the duration in the middle of a step.
func middle(step uint16) time.Duration {
	shift := max(int(step>>3)-1, 0)
	return time.Duration(math.Ldexp(float64(int(step)-shift<<3)+0.5, shift) * float64(timeUnit))
}

// Add counts an attempt.
func (t Times) Add(ran, waited time.Duration) {
	t[step(ran)]++
	t[waitSteps+step(waited)]++
}

// Pack returns the elements of the column, in no order.
func (t Times) Pack() []int64 {
	packed := make([]int64, 0, len(t))
	for step, n := range t {
		packed = append(packed, int64(step)<<countBits|n)
	}
	return packed
}

// UnpackTimes reads elements of the column.
func UnpackTimes(packed []int64) Times {
	t := make(Times, len(packed))
	for _, e := range packed {
		t[uint16(e>>countBits)] += e & (1<<countBits - 1)
	}
	return t
}

// Count returns the number of attempts.
func (t Times) Count() (n int64) {
	for step, count := range t {
		if step < waitSteps {
			n += count
		}
	}
	return n
}

// Percentile returns the run time and the wait that so many percent of the attempts did not exceed.
// Both are 0 if there are no attempts.
func (t Times) Percentile(percent int64) (ran, waited time.Duration) {
	rank := (t.Count()*percent + 99) / 100
	from := func(first uint16) time.Duration {
		for step, seen := uint16(0), int64(0); rank > 0 && step < waitSteps; step++ {
			seen += t[first+step]
			if seen >= rank {
				return middle(step)
			}
		}
		return 0
	}
	return from(0), from(waitSteps)
}

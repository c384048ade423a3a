package tables

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// The percentiles of stored times are close to the exact ones, from microseconds to a year.
func TestTimes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		all := rapid.SliceOfN(rapid.Int64Range(0, int64(366*24*time.Hour)), 1, 200).Draw(rt, "durations")
		times := Times{}
		for _, d := range all {
			times.Add(time.Duration(d), time.Duration(d/3))
		}
		times = UnpackTimes(times.Pack())
		slices.Sort(all)
		for _, percent := range []int64{50, 95} {
			want := time.Duration(all[(int64(len(all))*percent+99)/100-1])
			ran, waited := times.Percentile(percent)
			if (ran-want).Abs() > want/16+smallestBucketWidth || (waited-want/3).Abs() > want/48+smallestBucketWidth || times.Count() != int64(len(all)) {
				rt.Errorf("p%d of %d is %v and %v, want %v and a third of it", percent, times.Count(), ran, waited, want)
			}
		}
	})
	if ran, waited := (Times{}).Percentile(50); ran != 0 || waited != 0 {
		t.Errorf("of nothing: %v, %v", ran, waited)
	}
}

package tables

import (
	"math"
	"math/bits"
	"time"
)

// StatsByMinuteFor is how long statistics are kept for each minute. Older ones are kept for each hour.
const StatsByMinuteFor = 48 * time.Hour

// Times has two histograms: how long attempts ran, and how long they waited before that. It maps a bucket to its count.
// The buckets of run times begin at 0, and those of waits at firstWaitBucket.
//
// Each doubling of a duration has eight buckets, so a percentile is at most 6% off.
type Times map[uint16]int64

const (
	firstWaitBucket = 512
	// countBits is how many of the low bits of an element of stats_minutely.times have the count. The bucket is above them.
	countBits           = 40
	smallestBucketWidth = 100 * time.Microsecond
)

// bucketOf returns the bucket of a duration. Like a floating-point number, that has an exponent, and the three bits of
// the duration that follow its highest one.
func bucketOf(d time.Duration) uint16 {
	units := uint64(max(d, 0) / smallestBucketWidth)
	exponent := max(bits.Len64(units)-4, 0)
	return uint16(exponent<<3) + uint16(units>>exponent)
}

// middleOfBucket returns the duration in the middle of a bucket.
func middleOfBucket(bucket uint16) time.Duration {
	exponent := max(int(bucket>>3)-1, 0)
	mantissa := int(bucket) - exponent<<3
	return time.Duration(math.Ldexp(float64(mantissa)+0.5, exponent) * float64(smallestBucketWidth))
}

// Add counts an attempt.
func (t Times) Add(ran, waited time.Duration) {
	t[bucketOf(ran)]++
	t[firstWaitBucket+bucketOf(waited)]++
}

// Pack returns the histograms as the elements of stats_minutely.times, in no particular order.
func (t Times) Pack() []int64 {
	packed := make([]int64, 0, len(t))
	for bucket, count := range t {
		packed = append(packed, int64(bucket)<<countBits|count)
	}
	return packed
}

// UnpackTimes is the reverse of Pack. If a bucket occurs more than once, its counts are added up.
func UnpackTimes(packed []int64) Times {
	t := make(Times, len(packed))
	for _, element := range packed {
		t[uint16(element>>countBits)] += element & (1<<countBits - 1)
	}
	return t
}

// Count returns the number of attempts.
func (t Times) Count() (n int64) {
	for bucket, count := range t {
		if bucket < firstWaitBucket {
			n += count
		}
	}
	return n
}

// Percentile returns the run time and the wait that so many percent of the attempts did not exceed.
// Both are 0 if there are no attempts.
func (t Times) Percentile(percent int64) (ran, waited time.Duration) {
	rank := (t.Count()*percent + 99) / 100 // rounded up
	if rank <= 0 {
		return 0, 0
	}
	return t.durationAtRank(0, rank), t.durationAtRank(firstWaitBucket, rank)
}

// durationAtRank returns the duration that has a rank, counted from 1, in the histogram that begins at firstBucket.
func (t Times) durationAtRank(firstBucket uint16, rank int64) time.Duration {
	var seen int64
	for bucket := range uint16(firstWaitBucket) {
		seen += t[firstBucket+bucket]
		if seen >= rank {
			return middleOfBucket(bucket)
		}
	}
	return 0
}

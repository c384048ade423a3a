package views

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

type period struct{ from, to time.Time }

// clip returns the part of another period that lies within p. If there is none, it is an empty period at the nearer end of p.
func (p period) clip(other period) period {
	within := func(at time.Time) time.Time { return p.from.Add(min(max(at.Sub(p.from), 0), p.to.Sub(p.from))) }
	return period{within(other.from), within(laterOf(other.from, other.to))}
}

// periods are sorted, and neither overlap nor touch.
type periods []period

// unionOf merges periods in any order. It changes its argument.
func unionOf(all []period) (union periods) {
	slices.SortFunc(all, func(a, b period) int { return a.from.Compare(b.from) })
	for _, p := range all {
		if last := len(union) - 1; last >= 0 && !p.from.After(union[last].to) {
			union[last].to = laterOf(union[last].to, p.to)
		} else {
			union = append(union, period{p.from, laterOf(p.from, p.to)})
		}
	}
	return union
}

// overlap returns how much of a period they cover.
func (ps periods) overlap(with period) (total time.Duration) {
	for _, p := range ps {
		from := laterOf(p.from, with.from)
		total += max(min(p.to.Sub(from), with.to.Sub(from)), 0)
	}
	return total
}

// activeTimeIn returns how much of a period they do not cover.
func (ps periods) activeTimeIn(p period) time.Duration { return p.to.Sub(p.from) - ps.overlap(p) }

// gaps returns the periods between them.
func (ps periods) gaps() (gaps periods) {
	for i := 1; i < len(ps); i++ {
		gaps = append(gaps, period{ps[i-1].to, ps[i].from})
	}
	return gaps
}

// setTimes is the one definition of a duration: the whole period, without its idle parts.
func setTimes(e *heddlev1.Execution, whole period, idle periods, hasFinished bool) {
	e.StartedAt, e.Idle = tables.ProtoTime(whole.from), nil
	if idleTime := idle.overlap(whole); idleTime > 0 {
		e.Idle = durationpb.New(idleTime)
	}
	if hasFinished {
		e.Duration = durationpb.New(max(whole.to.Sub(whole.from)-e.GetIdle().AsDuration(), 0))
	}
}

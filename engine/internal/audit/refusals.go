package audit

import "time"

const (
	// maxRefusalsPerCaller is how many different refusals of one caller get entries of their own in a window.
	// All strangers count as one caller.
	maxRefusalsPerCaller = 20
	// maxRefusedCallers is how many callers are told apart in a window. Further ones count as strangers.
	maxRefusedCallers = 1000
	// strangers is the name under which callers without a role are counted.
	strangers = ""
)

// RecordRefusal records the first refusal of its kind in a window at once. Repeats, and whatever is beyond the caller's
// share, are counted and recorded when the window ends. A caller with a role has a share of its own, so that strangers
// cannot drown it out.
func (r *Recorder) RecordRefusal(act Act, callerHasRole bool) {
	caller := strangers
	if callerHasRole {
		caller = act.Author
	}
	now := r.config.Now()
	r.mu.Lock()
	isFirst := r.refusals.count(caller, act, now)
	r.mu.Unlock()
	if isFirst {
		r.Record(act)
	}
}

// refusalCounter has the refusals of one window, by caller. Each entry counts those that are not recorded yet, and has
// the time of the last.
type refusalCounter map[string]map[Act]Entry

// count reports whether a refusal gets an entry at once. Otherwise it counts it.
func (c refusalCounter) count(caller string, act Act, now time.Time) (isFirst bool) {
	if c[caller] == nil && len(c) >= maxRefusedCallers {
		caller = strangers
	}
	if c[caller] == nil {
		c[caller] = map[Act]Entry{}
	}
	counts := c[caller]
	if _, isRepeat := counts[act]; !isRepeat {
		if len(counts) < maxRefusalsPerCaller {
			counts[act] = Entry{}
			return true
		}
		act = Act{Type: Refusal, Author: caller, Action: "refused other calls", Note: "there were too many different rejected calls to list"}
	}
	counts[act] = Entry{Act: act, At: now, Times: counts[act].Times + 1}
	return false
}

// takeCounts returns what has been counted, and begins anew.
func (c refusalCounter) takeCounts() (entries []Entry) {
	for _, counts := range c {
		for _, entry := range counts {
			if entry.Times > 0 {
				entries = append(entries, entry)
			}
		}
	}
	clear(c)
	return entries
}

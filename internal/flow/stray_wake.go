package flow

import "time"

// A parked flow lists the signals that its code waited for in the last round, and a release may have added one since. So a stray
// message, whose signal is not listed, wakes it too. A backlog of such messages must not cost a round for each.

// StrayWakeGap is the least time between two wakes of a flow for stray messages.
const StrayWakeGap = time.Minute

// NextStrayWake returns when a stray message that comes now wakes its flow. last is the previous result for that flow, or zero.
// A wake that comes too soon is put off, because a worker with the old code may have got the last one.
func NextStrayWake(last, now time.Time) time.Time {
	switch next := last.Add(StrayWakeGap); {
	case last.After(now):
		return last
	case next.After(now):
		return next
	}
	return now
}

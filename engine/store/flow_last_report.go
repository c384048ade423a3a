package store

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A write of a round usually adds calls, and changes those that the previous writes have left open. The leader caches
// these calls, so that it can check the next write without reading them. An entry has the version of the flow's calls, and
// counts only if the flow's locked row has the same version. So nothing has to invalidate the cache.

const (
	// An entry has at most maxCachedCalls calls, with maxCachedCallBytes in total.
	maxCachedCalls     = 16
	maxCachedCallBytes = 64 << 10
	// maxReportCacheBytes bounds the cache, which is emptied when it is full.
	maxReportCacheBytes = 32 << 20
	// bytesPerCachedReport estimates the memory of an entry without its calls.
	bytesPerCachedReport = 256
)

// callsVersion identifies the state of a flow's calls by two columns of its row. Each write of a round raises writes, and a
// command that forgets calls, or revives the flow, resets bytes. The version does not cover SetCallBodies, which moves
// only the times of waits. No check depends on those.
type callsVersion struct{ writes, bytes int32 }

// lastReport is what the leader knows of a flow after a write of one of its rounds. It is not changed once it is cached.
type lastReport struct {
	nextRead *model.NextRead // nil unless the worker wants the state with its next lease

	knowsCalls bool // if false, the fields below are not set
	version    callsVersion
	callCount  int32
	calls      []storedCall // some of the calls, the most recently written first
}

// storedCall is a row of calls.
type storedCall struct {
	message               *heddlev1.Call // as the worker has sent it, so its node may not be set
	child                 int32
	bodyBytes, notesBytes int
}

// withNode returns the call as a read would. The caller must not change it.
func (c *storedCall) withNode() *heddlev1.Call {
	if c.message.GetNode() == c.child {
		return c.message
	}
	call := proto.CloneOf(c.message)
	call.Node = c.child
	return call
}

func (c *storedCall) size() int { return bytesPerDecodedCall + c.bodyBytes + c.notesBytes }

// callAt returns the cached call at a place, or nil.
func (r *lastReport) callAt(place int32) *storedCall {
	for i := range r.calls {
		if r.calls[i].message.GetPlace() == place {
			return &r.calls[i]
		}
	}
	return nil
}

func (r *lastReport) size() int {
	size := bytesPerCachedReport
	for _, call := range r.calls {
		size += call.size()
	}
	if r.nextRead != nil {
		size += 4 * len(r.nextRead.Calls.Earlier)
	}
	return size
}

// addCall adds a call if there is room for it.
func (r *lastReport) addCall(call storedCall) {
	if len(r.calls) < maxCachedCalls && r.size()+call.size() <= maxCachedCallBytes {
		r.calls = append(r.calls, call)
	}
}

// reportAfter returns the entry for a flow once a round is stored that was checked against c. before is the version of the
// flow's calls until then, and newNodes has the nodes that the round's calls have got, by place.
func (c *conflictingCalls) reportAfter(round *model.Round, before callsVersion, newNodes map[int32]int32) *lastReport {
	report := &lastReport{nextRead: round.NextRead}
	version := callsVersion{writes: before.writes + 1, bytes: before.bytes + int32(c.addedBytes(round))}
	knowsCount := c.cached != nil || len(round.Calls) > 0
	// Again forgets all calls. With a size of zero, the version would not show that a command has done the same.
	if !knowsCount || round.ContinueArgs != nil || version.bytes <= 0 {
		return report
	}
	report.knowsCalls = true
	report.version = version
	report.callCount = c.history.Count
	for _, call := range slices.Backward(round.Calls) {
		report.callCount = max(report.callCount, call.Place+1)
		old := c.history.AtPlace[call.Place]
		if !shouldCacheCall(call, old) {
			continue
		}
		child, getsNode := newNodes[call.Place]
		if !getsNode {
			child = old.GetNode()
		}
		report.addCall(storedCall{message: call.Call, child: child, bodyBytes: len(call.Body), notesBytes: len(call.EncodedNotes)})
	}
	if c.cached != nil {
		for _, earlier := range c.cached.calls {
			if isOverwritten := c.history.AtPlace[earlier.message.GetPlace()] != nil; !isOverwritten {
				report.addCall(earlier)
			}
		}
	}
	return report
}

// shouldCacheCall reports whether a later write may change a call, and its row is known until then. old is nil for a new call.
func shouldCacheCall(call model.Call, old *heddlev1.Call) bool {
	isFinishedStep := call.GetType() == heddlev1.CallType_CALL_TYPE_STEP && call.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED
	keepsOldNotes := call.EncodedNotes == nil && old.GetNotes() != nil
	isChangedByEngine := flow.IsDelivery(call.GetType()) || flow.BeginsUndoing(call.Call)
	return !isFinishedStep && !keepsOldNotes && !isChangedByEngine
}

// reportCache has the lastReport of open flows. It is safe for concurrent use.
type reportCache struct {
	mu      sync.Mutex
	epoch   uint64 // the reign that has written the entries
	reports map[uid.Job]*lastReport
	bytes   int
}

// takeEntry removes the entry of a flow, and returns it if this reign has written it. Otherwise it returns nil.
func (c *reportCache) takeEntry(epoch uint64, job uid.Job) *lastReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.epoch {
		return nil
	}
	return c.remove(job)
}

// remove removes and returns the entry of a flow, if there is one. The caller holds c.mu.
func (c *reportCache) remove(job uid.Job) *lastReport {
	report := c.reports[job]
	if report != nil {
		delete(c.reports, job)
		c.bytes -= report.size()
	}
	return report
}

// put adds the entry for a write that is committed.
func (c *reportCache) put(epoch uint64, job uid.Job, report *lastReport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reports == nil || epoch != c.epoch || c.bytes > maxReportCacheBytes {
		c.epoch, c.reports, c.bytes = epoch, map[uid.Job]*lastReport{}, 0
	}
	c.remove(job)
	c.reports[job] = report
	c.bytes += report.size()
}

// nextRead returns what the worker that has parked a flow will read next, or nil.
func (c *reportCache) nextRead(job uid.Job) *model.NextRead {
	c.mu.Lock()
	defer c.mu.Unlock()
	if report := c.reports[job]; report != nil {
		return report.nextRead
	}
	return nil
}

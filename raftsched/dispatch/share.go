package dispatch

import (
	"math"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

const (
	// usageDecayMicros is the time constant with which used slot time decays: to about a third within it.
	usageDecayMicros = 60_000_000
	// advanceChargeMicros is the slot time that each running job counts in advance. Otherwise
	// many slots that come free together would all go to one key.
	advanceChargeMicros = 1_000_000
)

// share counts the slot time that a tenant or a key has lately used in a queue. The share that has
// used the least, for its weight, gets the next slot. Shares form a tree: the queue's root share holds
// those of the tenants and of the keys without a tenant, and a tenant's holds those of its keys.
type share struct {
	name     string // of the tenant or key as a resource, such as "key/7"
	parent   *share
	children map[string]*share
	numLanes int

	weight    float64
	usage     float64 // microseconds of slot time, decayed as of usageAsOf
	running   int
	usageAsOf int64 // in tick time
	rank      shareRank
	nodes     []*treeNode // those whose order depends on rank

	lastServed servedChild
}

// servedChild records the child of a share that last started a job, as it was just before.
type servedChild struct {
	cost           float64
	usagePerWeight float64
	at             int64 // in tick time
}

// shareRank is the position of a share among its siblings. The lowest is served first.
//
// The score is the logarithm of the cost, plus a term that makes up for the decay. So the score of an
// idle share stays the same, and that of a busy one rises. A stored score is therefore never too
// high, and only the share that seems to be first has to be checked. The end of a job is the
// exception: it lowers the score, and updates it at once.
type shareRank struct {
	score        float64
	lastSequence uint64 // Dispatcher.shareSequence when the share was last served; it breaks ties
}

func (a shareRank) precedes(b shareRank) bool {
	if a.score != b.score {
		return a.score < b.score
	}
	return a.lastSequence < b.lastSequence
}

// updateUsage lets the usage decay until now, and adds the time of the jobs that ran meanwhile.
func (sh *share) updateUsage(now int64) {
	if now <= sh.usageAsOf {
		return
	}
	decay := math.Exp(-float64(now-sh.usageAsOf) / usageDecayMicros)
	sh.usage = sh.usage*decay + float64(sh.running)*usageDecayMicros*(1-decay)
	sh.usageAsOf = now
}

// cost updates the usage, and returns what the share has used for its weight, with the advance for its running jobs.
func (sh *share) cost(now int64) float64 {
	sh.updateUsage(now)
	return (sh.usage + advanceChargeMicros*float64(sh.running)) / sh.weight
}

// forfeitSavings keeps a share from getting all slots after it had no jobs, or waited for a full resource.
// If its cost is more than one job below that of the sibling that was served last, it takes over that
// sibling's usage. Its own running jobs still count on top.
func (sh *share) forfeitSavings(now int64) {
	last := &sh.parent.lastServed
	decay := math.Exp(-float64(now-last.at) / usageDecayMicros)
	if sh.cost(now) < last.cost*decay-advanceChargeMicros/sh.weight {
		sh.usage = max(sh.usage, last.usagePerWeight*decay*sh.weight)
	}
}

// childShare returns a child of a share, which it creates if it is unknown.
func (d *Dispatcher) childShare(parent *share, name string) *share {
	sh := parent.children[name]
	if sh == nil {
		if parent.children == nil {
			parent.children = map[string]*share{}
		}
		sh = &share{name: name, parent: parent, weight: d.limitSet.weightOf(name), usageAsOf: d.tickTime, rank: shareRank{score: math.Inf(-1)}}
		parent.children[name] = sh
	}
	return sh
}

// sharesFor returns the value of lane.shares for a new lane.
func (d *Dispatcher) sharesFor(q *queue, names *resource.Lane) (shares [2]*share) {
	key := resource.Key + names.Key
	if names.Tenant == "" {
		shares[0] = d.childShare(&q.rootShare, key)
	} else {
		shares[0] = d.childShare(&q.rootShare, resource.Tenant+names.Tenant)
		shares[1] = d.childShare(shares[0], key)
	}
	// As long as a queue has only one key, there is nothing to share, and no slot time is counted.
	if !q.shared && (len(q.rootShare.children) > 1 || len(shares[0].children) > 1) {
		q.shared = true
		for _, sh := range q.rootShare.children {
			d.beginCountingUsage(sh)
		}
	}
	return shares
}

// beginCountingUsage counts the slot time of a share and its children from now on.
func (d *Dispatcher) beginCountingUsage(sh *share) {
	sh.usage = 0
	sh.usageAsOf = d.tickTime
	for _, child := range sh.children {
		d.beginCountingUsage(child)
	}
	propagateAll(sh.nodes)
}

// removeLane counts one lane less, and forgets the share if that was its last one.
func (sh *share) removeLane() {
	sh.numLanes--
	if sh.numLanes == 0 {
		delete(sh.parent.children, sh.name)
	}
}

// updateWeights gives all shares below one the weights that the limits set.
func (d *Dispatcher) updateWeights(parent *share) {
	for _, sh := range parent.children {
		if weight := d.limitSet.weightOf(sh.name); weight != sh.weight {
			sh.weight = weight
			d.updateShareRank(sh)
		}
		d.updateWeights(sh)
	}
}

// updateShareRank computes the score of a share again, and moves its nodes in the trees.
// It reports whether the score has changed.
func (d *Dispatcher) updateShareRank(sh *share) (changed bool) {
	const roundingError = 1e-7
	cost := sh.cost(d.tickTime)
	score := float64(sh.usageAsOf)/usageDecayMicros + math.Log(cost) // a cost of 0 gives -Inf, which comes first
	if old := sh.rank.score; score == old || math.Abs(score-old) < roundingError {
		return false
	}
	sh.rank.score = score
	propagateAll(sh.nodes)
	return true
}

// confirmShareRanks reports whether the ranks of a stream's shares were up to date. If one was not,
// it updates that one, and another stream may now be first.
func (d *Dispatcher) confirmShareRanks(s *stream) bool {
	if !s.route.queue.shared {
		return true
	}
	for _, sh := range s.lane.shares {
		if sh == nil {
			continue
		}
		sh.forfeitSavings(d.tickTime)
		if d.updateShareRank(sh) {
			return false
		}
	}
	return true
}

// countInShares counts a job of a lane that starts, with a delta of 1, or that stops, with -1.
func (d *Dispatcher) countInShares(ln *lane, delta int) {
	shared := ln.route.queue.shared
	starts := delta > 0
	if shared && starts {
		d.shareSequence++
	}
	for _, sh := range ln.shares {
		if sh == nil {
			continue
		}
		if !shared {
			sh.running += delta
			continue
		}
		sh.updateUsage(d.tickTime)
		if starts {
			sh.parent.lastServed = servedChild{cost: sh.cost(d.tickTime), usagePerWeight: sh.usage / sh.weight, at: d.tickTime}
			sh.rank.lastSequence = d.shareSequence
		}
		sh.running += delta
		scoreChanged := d.updateShareRank(sh)
		if starts && !scoreChanged {
			propagateAll(sh.nodes) // for the new lastSequence
		}
	}
}

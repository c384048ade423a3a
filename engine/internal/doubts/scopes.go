package doubts

import (
	"context"
	"math"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// The calls of a flow lie outside the range of the batch around it. Emails in doubt are rare, so a search first finds those
// that could be inside its scopes, and then follows each of them outwards.

// Repeat says which of the work inside a node runs again. Each value includes those before it.
type Repeat int

const (
	// Failures are the failed and cancelled jobs, except for the calls that their flows have acted on.
	Failures Repeat = iota + 1
	// FreshFailures are the failed and cancelled jobs, with all calls of the flows among them.
	FreshFailures
	// Everything includes all calls of all flows.
	Everything
)

// earlierLap is the place of a call that its flow has forgotten because of Again. A flow that starts over makes it again.
// Calls with a lower place were replaced by an earlier restart.
const earlierLap = -1

// scopes are the nodes of one run whose contents run again.
type scopes struct {
	repeats map[dag.ID]Repeat
	// fromPlace has the first call that each flow forgets.
	fromPlace map[dag.ID]int32
	replaced  []dag.Span
	excepted  map[dag.ID]bool
	// spans cover all of the nodes, and the members of the batches among them.
	spans []dag.Span
}

func (s *Search) scopesOf(run uid.Workflow) *scopes {
	if s.scopes == nil {
		s.scopes = map[uid.Workflow]*scopes{}
	}
	if s.scopes[run] == nil {
		s.scopes[run] = &scopes{repeats: map[dag.ID]Repeat{}, fromPlace: map[dag.ID]int32{}, excepted: map[dag.ID]bool{}}
	}
	return s.scopes[run]
}

// AddNode adds a job, a flow or a batch, with the work at any depth inside it that runs again.
func (s *Search) AddNode(run uid.Workflow, node *dag.Node, repeat Repeat) {
	span := dag.Span{From: node.ID, To: node.ID}
	if node.ID == dag.Root {
		span = dag.Span{From: 1, To: math.MaxInt32}
	} else if node.IsBatch {
		span = dag.Span{From: node.Lo, To: node.Hi}
	}
	in := s.scopesOf(run)
	in.repeats[node.ID], in.spans = max(in.repeats[node.ID], repeat), append(in.spans, span)
}

// AddRun adds all work of a run.
func (s *Search) AddRun(run uid.Workflow) { s.AddNode(run, &dag.Node{ID: dag.Root}, Everything) }

// AddCalls adds the calls of a flow from a place on, with everything inside them. The place -1 includes its earlier laps.
func (s *Search) AddCalls(run uid.Workflow, flow dag.ID, fromPlace int32) {
	in := s.scopesOf(run)
	if earlier, isListed := in.fromPlace[flow]; isListed {
		fromPlace = min(fromPlace, earlier)
	}
	in.fromPlace[flow], in.spans = fromPlace, append(in.spans, dag.Span{From: flow, To: flow})
}

// SetReplaced adds the nodes that their jobs will add again, with everything inside them. The spans must be sorted, and
// must not overlap.
func (s *Search) SetReplaced(run uid.Workflow, spans []dag.Span) {
	if len(spans) > 0 {
		in := s.scopesOf(run)
		in.replaced, in.spans = spans, append(in.spans, spans...)
	}
}

// Except says that a job is not among the Failures or FreshFailures of the nodes that were added before.
func (s *Search) Except(run uid.Workflow, job dag.ID) {
	if in := s.scopes[run]; in != nil {
		in.excepted[job] = true
	}
}

// findInScopes returns the emails that the scopes repeat, and the nodes around those.
func (s *Search) findInScopes(ctx context.Context, q *db.Queries, candidatesIn func(*ranges) ([]email, error)) (emails []email, enclosing map[uid.Job]bool, err error) {
	if len(s.scopes) == 0 {
		return nil, nil, nil
	}
	reach, err := s.readReach(ctx, q)
	if err != nil {
		return nil, nil, err
	}
	emails, err = candidatesIn(&reach)
	if err != nil || len(emails) == 0 {
		return nil, nil, err
	}
	nodes, err := readEnclosing(ctx, q, emails)
	if err != nil {
		return nil, nil, err
	}
	emails = slices.DeleteFunc(emails, func(e email) bool { return !s.scopes[e.job.Workflow].repeat(e, nodes) })
	enclosing = map[uid.Job]bool{}
	for _, e := range emails {
		for id := nodes[e.job].batch; id.Node > 0; id = nodes[id].batch {
			enclosing[id] = true
		}
	}
	return emails, enclosing, nil
}

// readReach returns ranges that hold at least the scopes and everything inside them.
func (s *Search) readReach(ctx context.Context, q *db.Queries) (reach ranges, err error) {
	var own ranges
	for run, in := range s.scopes {
		own.addSpans(run, in.spans)
	}
	rows, err := q.RangesOfCalls(ctx, db.RangesOfCallsParams{Ids: own.ids, Los: own.los, His: own.his})
	calls := map[uid.Workflow][]dag.Span{}
	for _, row := range rows {
		for i, last := range row.His {
			if last == 0 {
				last = math.MaxInt32
			}
			calls[row.ID] = append(calls[row.ID], dag.Span{From: dag.ID(row.Los[i]), To: dag.ID(last)})
		}
	}
	for run, in := range s.scopes {
		reach.addSpans(run, append(calls[run], in.spans...))
	}
	return reach, err
}

// node is an email's job, or a batch or flow around it.
type node struct {
	batch                      uid.Job
	flags                      int32
	place                      int32 // of a call
	isBatch, failedOrCancelled bool
}

// wasReplaced reports whether an earlier command has replaced the node, which then never runs again.
func (n node) wasReplaced() bool {
	if n.isBatch {
		return n.flags&tables.FlagBatchReplaced != 0
	}
	return n.flags&tables.FlagReplaced != 0
}

func readEnclosing(ctx context.Context, q *db.Queries, emails []email) (map[uid.Job]node, error) {
	var params db.EnclosingNodesParams
	for _, e := range emails {
		params.Ids, params.Nodes = append(params.Ids, e.job.Workflow), append(params.Nodes, e.job.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.EnclosingNodes(ctx, params)
	nodes := map[uid.Job]node{}
	for _, row := range rows {
		for i, number := range row.Nodes {
			nodes[uid.Job{Workflow: row.ID, Node: number}] = node{
				batch: uid.Job{Workflow: row.ID, Node: row.Batches[i]}, flags: row.Flags[i], place: row.Places[i],
				isBatch: row.AreBatches[i], failedOrCancelled: row.FailedOrCancelled[i],
			}
		}
	}
	return nodes, err
}

// repeat follows an email outwards, and reports whether one of the scopes sends it again.
func (in *scopes) repeat(e email, nodes map[uid.Job]node) bool {
	// place is that of the call through which the walk has entered the current node, if isFromCall is set.
	place, isFromCall := e.place, e.isStep
	isUsed := e.isUsed
	needs := Failures // what the current node must repeat to reach the email
	for job := e.job; ; job = nodes[job].batch {
		id, n := dag.ID(job.Node), nodes[job]
		if n.wasReplaced() || isFromCall && place < earlierLap {
			return false
		}
		if from, forgets := in.fromPlace[id]; forgets && isFromCall && place >= from {
			return true
		}
		switch {
		case id == dag.Root || n.isBatch:
		case !n.failedOrCancelled || in.excepted[id]:
			needs = Everything
		case isUsed || needs > Failures: // only if this flow starts over
			needs = FreshFailures
		}
		if in.repeats[id] >= needs || in.isReplaced(id) {
			return true
		}
		if id == dag.Root {
			return false
		}
		place, isFromCall, isUsed = n.place, n.flags&tables.FlagCall != 0, n.flags&tables.FlagUsed != 0
	}
}

func (in *scopes) isReplaced(id dag.ID) bool {
	i, _ := slices.BinarySearchFunc(in.replaced, id, func(span dag.Span, id dag.ID) int { return int(span.To) - int(id) })
	return i < len(in.replaced) && in.replaced[i].Has(id)
}

package views

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/targets"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxCircleSearchNodes bounds the nodes that the search for a circle reads.
const maxCircleSearchNodes = 200

// circleSearch follows what nodes are waiting for, depth first and across runs. It goes by nodes and not by runs, because
// two runs may well wait for different parts of each other.
type circleSearch struct {
	q         *db.Queries
	nodesLeft int
	visited   map[uid.Job]bool
	trail     []uid.Job                    // the way to the node that is being visited
	targetOf  map[uid.Job]*heddlev1.Target // of the visited waits
}

// newCircleSearch returns a search that passes over the visited nodes, and adds to them.
func (v *Views) newCircleSearch(visited map[uid.Job]bool) *circleSearch {
	return &circleSearch{q: v.readDB, nodesLeft: maxCircleSearchNodes, visited: visited, targetOf: map[uid.Job]*heddlev1.Target{}}
}

// explainCircle returns a reason if one of the waits leads into a circle of nodes that wait for each other.
func (v *Views) explainCircle(ctx context.Context, waits []uid.Job) ([]*heddlev1.Reason, error) {
	s := v.newCircleSearch(map[uid.Job]bool{})
	circle, err := s.visit(ctx, waits)
	if err != nil || circle == nil {
		return nil, err
	}
	reason := &heddlev1.Reason{Code: "circle", Text: "runs are waiting for each other in a cycle"}
	if !access.From(ctx).IsRestricted() { // the other runs may be out of the caller's reach
		described, err := v.describeCircle(ctx, s, circle)
		if err != nil {
			return nil, err
		}
		reason.Text += ": " + described.text
		reason.Runs = described.runs
	}
	reason.Text += "; cancel one of the waits to break the cycle, unless one will end by itself, such as by a timeout"
	return []*heddlev1.Reason{reason}, nil
}

// circleText is a circle in words.
type circleText struct {
	text string
	runs []*heddlev1.RunName // those that the text names; none of them is a keeper
}

// describeCircle says who waits for whom. The wait of a claim for its keeper, and that of the keeper for a holder, make one link.
func (v *Views) describeCircle(ctx context.Context, s *circleSearch, circle []uid.Job) (described circleText, err error) {
	waits := slices.DeleteFunc(slices.Clone(circle), func(node uid.Job) bool { return s.targetOf[node] == nil })
	keys, err := v.readRunKeys(ctx, waits)
	if err != nil {
		return described, err
	}
	keeperKeys := make([]string, len(waits))
	for i, wait := range waits {
		keeperKeys[i], err = v.readKeeperKey(ctx, wait.Workflow)
		if err != nil {
			return described, err
		}
	}
	var links []string
	for i, wait := range waits {
		if keeperKeys[i] != "" {
			continue
		}
		waiter := keys.nameOf(uid.Job{Workflow: wait.Workflow})
		described.runs = appendRun(described.runs, waiter)
		next := (i + 1) % len(waits) // that wait lies in the run that this one waits for
		if keeperKeys[next] != "" {
			holder := keys.nameOf(waits[(i+2)%len(waits)])
			links = append(links, waiter.GetName()+" waits for the lock "+builtin.LockOfKeeper(keeperKeys[next])+", held by "+holder.GetName())
			continue
		}
		awaited := s.targetOf[wait]
		awaited.Unique = cmp.Or(awaited.GetUnique(), keys[waits[next].Workflow])
		links = append(links, cmp.Or(keys[wait.Workflow], wait.String())+" waits for "+target.Show(awaited))
	}
	described.text = strings.Join(links, ", and ")
	return described, nil
}

// visit returns the first circle that it finds behind any of the nodes, or nil.
func (s *circleSearch) visit(ctx context.Context, nodes []uid.Job) ([]uid.Job, error) {
	for _, node := range nodes {
		if i := slices.Index(s.trail, node); i >= 0 {
			return s.trail[i:], nil
		}
		if s.visited[node] || s.nodesLeft <= 0 {
			continue
		}
		s.visited[node] = true
		s.nodesLeft--
		awaited, err := s.awaitedBy(ctx, node)
		if err != nil {
			return nil, err
		}
		s.trail = append(s.trail, node)
		if circle, err := s.visit(ctx, awaited); circle != nil || err != nil {
			return circle, err
		}
		s.trail = s.trail[:len(s.trail)-1]
	}
	return nil, nil
}

// awaitedBy returns the nodes that keep a node from ending, as far as they may lead to another run.
func (s *circleSearch) awaitedBy(ctx context.Context, node uid.Job) ([]uid.Job, error) {
	waits, err := targets.Read(ctx, s.q, []uid.Job{node})
	if err != nil {
		return nil, err
	}
	if len(waits) > 0 && waits[0].State == tables.StateReleased {
		w := &waits[0]
		if w.Other.Phase != targets.Open || !w.MayShowTarget() {
			return nil, nil
		}
		s.targetOf[node] = w.Describe()
		return []uid.Job{{Workflow: w.Other.Live, Node: w.Other.Node}}, nil
	}
	isBlocked, err := s.q.IsBlocked(ctx, db.IsBlockedParams{ID: node.Workflow, Node: node.Node})
	switch {
	case err != nil:
		return nil, err
	case isBlocked:
		return s.openParents(ctx, node)
	}
	return s.releasedWaitsInside(ctx, node)
}

// openParents returns the parents for which a blocked node, and the blocked batches around it, are waiting.
func (s *circleSearch) openParents(ctx context.Context, node uid.Job) (parents []uid.Job, err error) {
	around, err := s.q.Surroundings(ctx, db.SurroundingsParams{ID: node.Workflow, Node: node.Node})
	if err != nil {
		return nil, err
	}
	for _, n := range around {
		if n.Node != node.Node && n.Flags&(tables.FlagReleased|tables.FlagFlow) != 0 {
			break
		}
		open, err := s.q.OpenParents(ctx, db.OpenParentsParams{WorkflowID: node.Workflow, Node: n.Node, MaxRows: maxNodesInReason})
		if err != nil {
			return nil, err
		}
		parents = append(parents, jobsOfNodes(node.Workflow, open)...)
	}
	return parents, nil
}

// releasedWaitsInside returns the released waits for other runs in a workflow, batch or flow.
func (s *circleSearch) releasedWaitsInside(ctx context.Context, holder uid.Job) (inside []uid.Job, err error) {
	waits, err := s.q.ReleasedRunWaitsIn(ctx, db.ReleasedRunWaitsInParams{ID: holder.Workflow, MaxRows: maxNodesInReason})
	if err != nil || holder.Node == 0 {
		return jobsOfNodes(holder.Workflow, waits), err
	}
	s.nodesLeft -= len(waits)
	for _, wait := range waits {
		around, err := s.q.Surroundings(ctx, db.SurroundingsParams{ID: holder.Workflow, Node: wait})
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(around, func(n db.SurroundingsRow) bool { return n.Node == holder.Node }) {
			inside = append(inside, uid.Job{Workflow: holder.Workflow, Node: wait})
		}
	}
	return inside, nil
}

package views

import (
	"context"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// searchStage says what pathSearch.at is, and so what the search does next.
type searchStage int

const (
	searchStarting  searchStage = iota // the node that the path is relative to; the search stays here if there is no such node
	searchLooking                      // the batch or flow in which to look for the next name
	searchLeaving                      // a batch or flow that does not contain the first name
	searchSucceeded                    // the node that the path names
	searchFailed
)

// pathSearch is the search for the node at a path, as Resolve describes it.
type pathSearch struct {
	at        uid.Job
	stage     searchStage
	names     []string // the rest of the path
	isOutward bool     // the first name has not been found yet
	isBatch   bool     // the last name that was found is that of a batch
}

func newPathSearch(from uid.Job, path string) *pathSearch {
	search := &pathSearch{at: from, names: strings.Split(path, "/"), isOutward: true}
	if dag.ID(from.Node) == dag.Root {
		search.stage = searchLooking
	}
	return search
}

// runSearches advances all searches together, level by level, so the number of statements depends only on the depth
// of the paths. Searches that reach the same node share their lookups from there on.
func (v *Views) runSearches(ctx context.Context, searches []*pathSearch) error {
	for {
		if err := v.moveOutward(ctx, searches); err != nil {
			return err
		}
		searches = searchesAt(searches, searchLooking)
		if len(searches) == 0 {
			return nil
		}
		if err := v.lookUpNextNames(ctx, searches); err != nil {
			return err
		}
	}
}

// moveOutward moves the searches that are starting or leaving a node to the batch or flow around it. A search that starts
// at a flow looks inside that flow first.
func (v *Views) moveOutward(ctx context.Context, searches []*pathSearch) error {
	nodes, groups := groupInOrder(searchesAt(searches, searchStarting, searchLeaving), func(s *pathSearch) uid.Job { return s.at })
	if len(nodes) == 0 {
		return nil
	}
	rows, err := v.findHolders(ctx, nodes)
	if err != nil {
		return err
	}
	for _, row := range rows {
		for _, search := range groups[row.Ord] {
			if search.stage == searchLeaving || row.Flags&tables.FlagFlow == 0 {
				search.at.Node = row.Holder
			}
			search.stage = searchLooking
		}
	}
	return nil
}

func (v *Views) findHolders(ctx context.Context, nodes []uid.Job) ([]db.FindHoldersRow, error) {
	var p db.FindHoldersParams
	for i, node := range nodes {
		p.Ords, p.Ids, p.Nodes = append(p.Ords, int32(i)), append(p.Ids, node.Workflow), append(p.Nodes, node.Node)
	}
	p.First, p.Last = tables.DayBoundsOf(p.Ids)
	return v.mainDBFor(p.Ids).FindHolders(ctx, p)
}

// lookUpNextNames looks for the next name of each search among the members of its current batch or flow.
func (v *Views) lookUpNextNames(ctx context.Context, searches []*pathSearch) error {
	type member struct {
		holder uid.Job
		name   string
	}
	members, groups := groupInOrder(searches, func(s *pathSearch) member { return member{s.at, s.names[0]} })
	var p db.FindMembersParams
	for i, m := range members {
		p.Ords = append(p.Ords, int32(i))
		p.Ids, p.Holders, p.Names = append(p.Ids, m.holder.Workflow), append(p.Holders, m.holder.Node), append(p.Names, m.name)
	}
	p.First, p.Last = tables.DayBoundsOf(p.Ids)
	rows, err := v.mainDBFor(p.Ids).FindMembers(ctx, p)
	if err != nil {
		return err
	}
	for _, search := range searches { // unless a row follows for it
		search.stage = searchFailed
		if search.isOutward && dag.ID(search.at.Node) != dag.Root {
			search.stage = searchLeaving
		}
	}
	for _, row := range rows {
		for _, search := range groups[row.Ord] {
			search.at.Node, search.isBatch = row.Node, row.IsBatch
			search.names, search.isOutward = search.names[1:], false
			search.stage = searchLooking
			if len(search.names) == 0 {
				search.stage = searchSucceeded
			}
		}
	}
	return nil
}

func searchesAt(searches []*pathSearch, stages ...searchStage) []*pathSearch {
	return slices.DeleteFunc(slices.Clone(searches), func(s *pathSearch) bool { return !slices.Contains(stages, s.stage) })
}

// groupInOrder returns the distinct keys of items in the order of their first occurrence, and the items of each key.
func groupInOrder[T any, K comparable](items []T, keyOf func(T) K) (keys []K, groups [][]T) {
	indexByKey := make(map[K]int, len(items))
	for _, item := range items {
		key := keyOf(item)
		i, ok := indexByKey[key]
		if !ok {
			i = len(keys)
			indexByKey[key] = i
			keys, groups = append(keys, key), append(groups, nil)
		}
		groups[i] = append(groups[i], item)
	}
	return keys, groups
}

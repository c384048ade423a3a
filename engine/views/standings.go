package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
)

// kindStandings has the counts of one kind's flows, by where they stand and by their open marks.
type kindStandings struct {
	kind       string
	routes     []int32
	byStanding map[standingKey]*standingCount
	// hasMoreStandings and hasMoreMarks are set if a read has reached its limit, so that counts are missing.
	hasMoreStandings, hasMoreMarks bool
	marks                          map[heddlev1.Mark]*standingCount
}

// Standings counts flows by where they stand, for one kind or all. Every count is bounded.
func (v *Views) Standings(ctx context.Context, req *heddlev1.FlowServiceStandingsRequest) (*heddlev1.FlowServiceStandingsResponse, error) {
	kind := req.GetKind()
	if err := tables.CheckText("kind", kind, tables.MaxNameBytes); err != nil {
		return nil, err
	}
	if kind != "" && !strings.HasPrefix(kind, flow.Prefix) {
		kind = flow.Prefix + kind
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	kinds, err := v.countStandingsByKind(ctx, kind)
	if err != nil {
		return nil, fmt.Errorf("count where flows stand: %w", err)
	}
	resp := &heddlev1.FlowServiceStandingsResponse{}
	for _, k := range kinds {
		sums := k.sums()
		if kind == "" && req.GetHideInternals() && builtin.IsLockKind(k.kind) && sums.GetStuck().GetN() == 0 {
			continue
		}
		if kind != "" {
			sums.Rows, err = v.standingRows(ctx, k)
			if err != nil {
				return nil, fmt.Errorf("calls of %s: %w", kind, err)
			}
		}
		resp.Kinds = append(resp.Kinds, sums)
	}
	return resp, nil
}

// StandingsOfAllKinds is like Standings, but for metrics. It returns the rows of all kinds, in no
// order and without errors, and omits calls that no flow is currently at. Declined flows do not count as stuck.
func (v *Views) StandingsOfAllKinds(ctx context.Context) ([]*heddlev1.FlowKindStandings, error) {
	kinds, err := v.countStandingsByKind(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("count where flows stand: %w", err)
	}
	var all []*heddlev1.FlowKindStandings
	for _, k := range kinds {
		sums := k.sums()
		for _, c := range k.byStanding {
			sums.Rows = append(sums.Rows, k.row(c))
		}
		sums.Rows = append(sums.Rows, k.markRows()...)
		all = append(all, sums)
	}
	return all, v.excludeDeclinedFromStuck(ctx, all)
}

// countStandingsByKind counts the flows of a kind, or of all if that is empty. It sorts the kinds by name.
func (v *Views) countStandingsByKind(ctx context.Context, kind string) ([]*kindStandings, error) {
	routes, err := v.readDB.FlowKindRoutes(ctx, kind)
	if err != nil {
		return nil, err
	}
	own, err := v.filterOfScope(ctx)
	routes = slices.DeleteFunc(routes, func(r db.FlowKindRoutesRow) bool { return !own.allowsRoute(r.ID) })
	if err != nil || len(routes) == 0 {
		return nil, err
	}
	byName := map[string]*kindStandings{}
	byRoute := map[int32]*kindStandings{}
	for _, r := range routes {
		k := byName[r.Kind]
		if k == nil {
			k = &kindStandings{kind: r.Kind, byStanding: map[standingKey]*standingCount{}, marks: map[heddlev1.Mark]*standingCount{}}
		}
		k.routes = append(k.routes, r.ID)
		byName[r.Kind] = k
		byRoute[r.ID] = k
	}
	counts, hasMore, err := v.countStandings(ctx, slices.Collect(maps.Keys(byRoute)))
	if err != nil {
		return nil, err
	}
	for _, c := range counts {
		k := byRoute[c.group.route]
		if k.byStanding[c.standingKey] == nil {
			k.byStanding[c.standingKey] = &standingCount{standingKey: c.standingKey}
		}
		k.byStanding[c.standingKey].add(c)
	}
	for route := range hasMore {
		byRoute[route].hasMoreStandings = true
	}
	if err := v.countMarks(ctx, byRoute); err != nil {
		return nil, err
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *kindStandings) int { return cmp.Compare(a.kind, b.kind) }), nil
}

// countMarks adds the open marks to the kinds of these routes.
func (v *Views) countMarks(ctx context.Context, byRoute map[int32]*kindStandings) error {
	rows, err := v.readDB.OpenMarks(ctx, maxGroupedRows)
	var read int64
	for _, r := range rows {
		read += r.Flows
	}
	for _, k := range byRoute {
		k.hasMoreMarks = read == maxGroupedRows
	}
	for _, r := range rows {
		k := byRoute[r.Route]
		mark := heddlev1.Mark(r.Mark)
		if k == nil {
			continue
		}
		if k.marks[mark] == nil {
			k.marks[mark] = &standingCount{}
		}
		k.marks[mark].add(standingCount{flows: r.Flows, more: k.hasMoreMarks, oldest: r.First})
	}
	return err
}

// sums returns the totals of the kind, without its rows.
func (k *kindStandings) sums() *heddlev1.FlowKindStandings {
	open := standingCount{more: k.hasMoreStandings}
	marked := standingCount{more: k.hasMoreMarks}
	stuck, undoing := open, open
	for _, c := range k.byStanding {
		open.add(*c)
		if c.waitingFor == heddlev1.WaitingFor_WAITING_FOR_FIX {
			stuck.add(*c)
		}
		if c.undoing {
			undoing.add(*c)
		}
	}
	for _, c := range k.marks {
		marked.add(*c)
	}
	return &heddlev1.FlowKindStandings{
		Kind:      k.kind,
		Open:      open.count(),
		Stuck:     stuck.count(),
		Undoing:   undoing.count(),
		OpenMarks: marked.count(),
		Oldest:    tables.ProtoTimeOfColumn(open.oldest),
	}
}

// row converts a count to a row. If no flow stands at its call, the row's filter finds all that come to the call later.
func (k *kindStandings) row(c *standingCount) *heddlev1.StandingRow {
	filter := &heddlev1.JobFilter{Kind: new(k.kind), At: new(c.call), Undoing: new(c.undoing)}
	if c.waitingFor != 0 {
		filter.WaitingFor = new(c.waitingFor)
	}
	return &heddlev1.StandingRow{
		Standing: &heddlev1.Standing{Call: c.call, Undoing: c.undoing, WaitingFor: c.waitingFor, Since: tables.ProtoTimeOfColumn(c.oldest)},
		Flows:    c.count(),
		Filter:   filter,
	}
}

func (k *kindStandings) markRows() []*heddlev1.StandingRow {
	var rows []*heddlev1.StandingRow
	for _, mark := range slices.Sorted(maps.Keys(k.marks)) {
		c := k.marks[mark]
		rows = append(rows, &heddlev1.StandingRow{
			Mark:    mark,
			EndedAt: tables.ProtoTimeOfColumn(c.oldest),
			Flows:   c.count(),
			Filter:  &heddlev1.JobFilter{Kind: new(k.kind), Mark: new(mark), MarkOpen: true},
		})
	}
	return rows
}

// standingRows returns the rows of a kind in the usual order of its calls.
func (v *Views) standingRows(ctx context.Context, k *kindStandings) ([]*heddlev1.StandingRow, error) {
	counts := slices.SortedFunc(maps.Values(k.byStanding), func(a, b *standingCount) int {
		return cmp.Or(cmp.Compare(a.call, b.call), cmp.Compare(a.waitingFor, b.waitingFor), a.example.Compare(b.example))
	})
	var examples []paging.Key
	for _, c := range counts {
		examples = append(examples, c.example)
	}
	const withErrors = true
	details, err := readStandings(ctx, v.readDB, examples, withErrors)
	if err != nil {
		return nil, err
	}
	order, err := v.readUsualCallOrder(ctx, k.routes, examples)
	if err != nil {
		return nil, err
	}
	atCall := map[callName][]*standingCount{}
	for _, c := range counts {
		name := callName{name: c.call, undo: c.undoing}
		atCall[name] = append(atCall[name], c)
		order.include(name)
	}
	var rows []*heddlev1.StandingRow
	ofExamples := map[uid.Job]*heddlev1.Standing{}
	for _, name := range order.names {
		if len(atCall[name]) == 0 {
			atCall[name] = []*standingCount{{standingKey: standingKey{call: name.name, undoing: name.undo}}}
		}
		for _, c := range atCall[name] {
			row := k.row(c)
			row.Type = order.types[name]
			showExample(row, details[c.example])
			ofExamples[uid.Job{Workflow: c.example.ID, Node: c.example.Node}] = row.Standing
			rows = append(rows, row)
		}
	}
	err = v.showAwaitedLocks(ctx, ofExamples)
	for _, s := range ofExamples {
		s.Lock, _, _ = strings.Cut(s.GetLock(), "/") // the other flows of the row may wait for other keys
	}
	return append(rows, k.markRows()...), err
}

// showExample adds the error and the signals of one of a row's flows to the row. example is nil if the row has no flows.
func showExample(row *heddlev1.StandingRow, example *db.StandingsOfRow) {
	if example != nil {
		row.Standing.Error = firstLine(example.Error)
		row.Signals = flows.Signals(example.Listens)
	}
}

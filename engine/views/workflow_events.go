package views

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These are the sources of events. Events of the same instant are listed in this order. So in the
// list, which shows the newest first, the end of a workflow comes before that of its last batch.
const (
	eventEnded int8 = iota
	eventAudit
	eventBatch
	eventJob
	eventAttempt
	eventSubmitted
	eventSources // the number of sources
)

// eventKey is a position in the list of events. The later event comes first, then that of the
// lower source, then that of the higher node, then that with the higher tieBreak.
type eventKey struct {
	at       time.Time
	source   int8
	node     int32
	tieBreak int64 // the turn of an attempt, or the id of an audit row
}

func (k eventKey) compare(o eventKey) int {
	return cmp.Or(o.at.Compare(k.at), cmp.Compare(k.source, o.source), cmp.Compare(o.node, k.node), cmp.Compare(o.tieBreak, k.tieBreak))
}

// bound returns the position after which the query of a source continues, if the list continues after k.
func (k eventKey) bound(source int8) (at pgtype.Timestamptz, node int32, tieBreak int64) {
	switch {
	case source > k.source: // its rows of that instant are still to come
		return tables.TimeParam(k.at), math.MaxInt32, math.MaxInt64
	case source < k.source:
		return tables.TimeParam(k.at), math.MinInt32, math.MinInt64
	}
	return tables.TimeParam(k.at), k.node, k.tieBreak
}

func (k eventKey) token() string {
	b := binary.BigEndian.AppendUint64(nil, uint64(k.at.UnixMicro()))
	b = append(b, byte(k.source))
	b = binary.BigEndian.AppendUint32(b, uint32(k.node))
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint64(b, uint64(k.tieBreak)))
}

// readEventToken decodes a page token: 8 bytes of time, 1 of source, 4 of node and 8 of tieBreak.
// For an empty token, it returns the start of the list.
func readEventToken(token string) (eventKey, error) {
	if token == "" {
		return eventKey{at: paging.LastEnd.At}, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(b) != 21 || int8(b[8]) < 0 || int8(b[8]) >= eventSources {
		return eventKey{}, tables.Invalid("page_token %q does not belong to this list; send the next_page_token of the previous page", token)
	}
	k := eventKey{
		at:       time.UnixMicro(int64(binary.BigEndian.Uint64(b))).UTC(),
		source:   int8(b[8]),
		node:     int32(binary.BigEndian.Uint32(b[9:])),
		tieBreak: int64(binary.BigEndian.Uint64(b[13:])),
	}
	if k.at.Before(time.Unix(0, 0)) || k.at.After(paging.LastEnd.At) {
		return eventKey{}, tables.Invalid("page_token %q does not belong to this list; send the next_page_token of the previous page", token)
	}
	return k, nil
}

// sortableEvent is an event with its position in the list.
type sortableEvent struct {
	key   eventKey
	route int32 // the route of a job that has ended, and otherwise 0
	event *heddlev1.Event
}

// Events returns a page of what happened to a workflow, or to one of its nodes, newest first.
// Events whose rows retention has removed are missing.
func (v *Views) Events(ctx context.Context, id uid.Workflow, req *heddlev1.EventsRequest) (*heddlev1.EventsResponse, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at, err := readEventToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	w, err := v.Workflow(ctx, id)
	if err != nil {
		return nil, err
	}
	onlyNode := int32(eventsOfAllNodes)
	if req.Node != nil {
		onlyNode = max(req.GetNode(), eventsOfAllNodes)
	}
	all, err := v.readEvents(ctx, id, onlyNode, at, size+1)
	if err != nil {
		return nil, fmt.Errorf("events of workflow %s: %w", id, err)
	}
	if onlyNode <= 0 { // the events of all nodes, or of the root
		for _, e := range submitAndEndEvents(w) {
			if e.key.compare(at) > 0 {
				all = append(all, e)
			}
		}
	}
	slices.SortFunc(all, func(a, b sortableEvent) int { return a.key.compare(b.key) })
	resp := &heddlev1.EventsResponse{}
	if len(all) > int(size) {
		all = all[:size]
		resp.NextPageToken = all[size-1].key.token()
	}
	if err := v.showEventNodes(ctx, id, all); err != nil {
		return nil, fmt.Errorf("events of workflow %s: %w", id, err)
	}
	for _, e := range all {
		e.event.At = tables.ProtoTime(e.key.at)
		resp.Events = append(resp.Events, e.event)
	}
	return resp, nil
}

// eventsOfAllNodes asks the queries of events for those of all nodes.
const eventsOfAllNodes = -1

// submitAndEndEvents returns the submission of a workflow and, if it has ended, its end.
func submitAndEndEvents(w *heddlev1.Workflow) []sortableEvent {
	events := []sortableEvent{{
		key:   eventKey{at: w.CreatedAt.AsTime(), source: eventSubmitted},
		event: &heddlev1.Event{What: "submitted", State: heddlev1.State_STATE_RUNNING, Name: w.Name},
	}}
	if w.FinishedAt != nil {
		events = append(events, sortableEvent{
			key:   eventKey{at: w.FinishedAt.AsTime(), source: eventEnded},
			event: &heddlev1.Event{What: "workflow ended", State: w.State, Name: w.Name},
		})
	}
	return events
}

// readEvents reads up to limit events from each source, beginning after a position. It removes invalid
// UTF-8 from errors, because a database with another encoding may shorten them in the middle of a character.
func (v *Views) readEvents(ctx context.Context, id uid.Workflow, onlyNode int32, from eventKey, limit int32) ([]sortableEvent, error) {
	var all []sortableEvent
	at, node, _ := from.bound(eventJob)
	ends, err := v.readDB.EndEvents(ctx, db.EndEventsParams{WorkflowID: id, OneNode: onlyNode, At: at, Node: node, MaxRows: limit})
	if err != nil {
		return nil, err
	}
	for _, r := range ends {
		all = append(all, sortableEvent{
			key:   eventKey{at: r.FinishedAt.Time, source: eventJob, node: r.Node},
			route: r.Route,
			event: &heddlev1.Event{
				What:    "ended",
				Node:    r.Node,
				Name:    r.Name,
				State:   tables.OutcomeState(r.Outcome),
				Attempt: int32(r.Attempt),
				Worker:  r.Worker,
				Error:   strings.ToValidUTF8(r.Error, ""),
			},
		})
	}
	at, node, tieBreak := from.bound(eventAttempt)
	attempts, err := v.readDB.AttemptEvents(ctx, db.AttemptEventsParams{
		WorkflowID: id,
		OneNode:    onlyNode,
		At:         at,
		Node:       node,
		Turn:       int32(min(max(tieBreak, math.MinInt32), math.MaxInt32)),
		MaxRows:    limit,
	})
	if err != nil {
		return nil, err
	}
	for _, r := range attempts {
		event := &heddlev1.Event{
			What:    "attempt",
			Node:    r.Node,
			Attempt: int32(r.Attempt),
			Worker:  r.Worker,
			Error:   strings.ToValidUTF8(r.Error, ""),
		}
		if r.How > takenBackEndOffset { // an end that a command has taken back is still shown as an end
			event.What = "ended"
			event.State = tables.OutcomeState(r.How - takenBackEndOffset)
		} else {
			event.How = attemptWords[r.How]
		}
		key := eventKey{at: r.FinishedAt.Time, source: eventAttempt, node: r.Node, tieBreak: int64(r.Turn)}
		all = append(all, sortableEvent{key: key, event: event})
	}
	at, node, _ = from.bound(eventBatch)
	batches, err := v.readDB.BatchEvents(ctx, db.BatchEventsParams{WorkflowID: id, OneNode: onlyNode, At: at, Node: node, MaxRows: limit})
	if err != nil {
		return nil, err
	}
	for _, r := range batches {
		all = append(all, sortableEvent{
			key:   eventKey{at: r.FinishedAt.Time, source: eventBatch, node: r.Node},
			event: &heddlev1.Event{What: "batch ended", Node: r.Node, Name: r.Name, State: tables.OutcomeState(r.Outcome)},
		})
	}
	at, _, tieBreak = from.bound(eventAudit)
	audit, err := v.readDB.AuditEvents(ctx, db.AuditEventsParams{WorkflowID: id, OneNode: onlyNode, At: at, ID: tieBreak, MaxRows: limit})
	if err != nil {
		return nil, err
	}
	for i := range audit {
		all = append(all, actionEvent(&audit[i]))
	}
	return all, nil
}

func actionEvent(r *db.AuditEventsRow) sortableEvent {
	return sortableEvent{
		key:   eventKey{at: r.At.Time, source: eventAudit, tieBreak: r.ID},
		event: &heddlev1.Event{At: tables.ProtoTimeOfColumn(r.At), What: r.Action, Node: r.Node, Note: r.Note, Author: r.Author},
	}
}

// showEventNodes fills in the names, kinds and batch paths of the nodes that events are about.
func (v *Views) showEventNodes(ctx context.Context, id uid.Workflow, all []sortableEvent) error {
	var nodes []int32
	for _, e := range all {
		if e.event.Node != 0 {
			nodes = append(nodes, e.event.Node)
		}
	}
	slices.Sort(nodes)
	now, err := v.clock.Now(ctx)
	if err != nil {
		return err
	}
	summaries, err := v.readNodeSummaries(ctx, id, slices.Compact(nodes), now)
	if err != nil {
		return err
	}
	paths := batchPathFields{}
	for _, e := range all {
		summary := summaries[e.event.Node]
		if summary != nil {
			paths.add(id, summary.Batch, &e.event.BatchPath)
		}
		if e.route != 0 {
			route, err := v.writer.Route(ctx, e.route)
			if err != nil {
				return err
			}
			e.event.Kind = route.Kind
		} else if summary != nil {
			e.event.Name = summary.Name
			e.event.Kind = summary.kind
		}
	}
	return paths.fill(ctx, v.readDB)
}

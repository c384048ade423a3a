// Package routes (internal to the engine, not API) owns the dictionary of the pairs of
// queue and kind: the table routes, and what a node has cached of it.
package routes

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Dictionary holds the numbers of the pairs, which only grow, unless the database is
// replaced by one that lacks its last moments. Safe for concurrent use.
type Dictionary struct {
	db, reader *db.Queries

	mu      sync.RWMutex
	ids     map[create.Route]int32
	routes  map[int32]create.Route
	edition uint64 // how often it was thrown away
}

// New returns a dictionary that is still to be read. Queries of reader wait for no
// stream of nodes.
func New(writer, reader *db.Queries) *Dictionary {
	c := &Dictionary{db: writer, reader: reader}
	c.init()
	return c
}

func (c *Dictionary) init() {
	c.ids = map[create.Route]int32{}
	c.routes = map[int32]create.Route{}
}

// known is the dictionary as it is cached, and its edition.
func (c *Dictionary) known() (map[int32]create.Route, uint64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return maps.Clone(c.routes), c.edition
}

// Edition is that of what is cached.
func (c *Dictionary) Edition() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.edition
}

// drop the cache if it is still of that edition.
func (c *Dictionary) drop(edition uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.edition != edition {
		return false
	}
	c.init()
	c.edition++
	return true
}

// Current refuses plans that were made with an older edition. Ask it on a
// connection that has been verified.
func (c *Dictionary) Current(plans []*create.Plan) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, p := range plans {
		if p.RoutesEdition != c.edition {
			return model.ErrOutdated
		}
	}
	return nil
}

// DropIfStale checks on a new connection that the server has the cached routes. If it lacks
// some, DropIfStale empties the cache and returns their number. A failover to a standby that
// lagged behind, or a backup in its place, loses the last routes, and gives their numbers to others.
func (c *Dictionary) DropIfStale(ctx context.Context, conn *pgx.Conn) (lost int, err error) {
	known, edition := c.known()
	if len(known) == 0 {
		return 0, nil
	}
	rows, err := db.New(conn).ListRoutes(ctx)
	if err != nil {
		return 0, fmt.Errorf("verify the routes: %w", err)
	}
	for _, r := range rows {
		if known[r.ID] == (create.Route{Queue: r.Queue, Kind: r.Kind}) {
			delete(known, r.ID)
		}
	}
	if len(known) == 0 || !c.drop(edition) {
		return 0, nil
	}
	return len(known), nil
}

// ID returns the number of a pair, if it is known here.
func (c *Dictionary) ID(name create.Route) (int32, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	id, ok := c.ids[name]
	return id, ok
}

// Name returns the pair of a number, if it is known here.
func (c *Dictionary) Name(id int32) (create.Route, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	name, ok := c.routes[id]
	return name, ok
}

// add what was read since the cache was of that edition: an answer that a server
// has given before it was replaced may come late.
func (c *Dictionary) add(edition uint64, id int32, name create.Route) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.edition == edition {
		c.ids[name] = id
		c.routes[id] = name
	}
}

// Route is what a number of the dictionary stands for.
func (c *Dictionary) Route(ctx context.Context, id int32) (dispatch.Route, error) {
	name, err := c.Names(ctx, id)
	if err != nil {
		return dispatch.Route{}, err
	}
	return dispatch.Route{ID: id, Queue: name.Queue, Kind: name.Kind}, nil
}

// Routes reads the whole dictionary.
func (c *Dictionary) Routes(ctx context.Context) ([]dispatch.Route, error) {
	edition := c.Edition()
	rows, err := c.reader.ListRoutes(ctx)
	if err != nil {
		return nil, fmt.Errorf("routes: %w", err)
	}
	routes := make([]dispatch.Route, len(rows))
	for i, r := range rows {
		routes[i] = dispatch.Route{ID: r.ID, Queue: r.Queue, Kind: r.Kind}
		c.add(edition, r.ID, create.Route{Queue: r.Queue, Kind: r.Kind})
	}
	return routes, nil
}

// Add makes sure that the cache knows all names. New ones are inserted
// in statements of their own, committed at once: no submission ever waits for
// another one's uncommitted route.
func (c *Dictionary) Add(ctx context.Context, names []create.Route) error {
	queues, kinds := c.missing(names)
	if len(queues) == 0 {
		return nil
	}
	if err := c.find(ctx, queues, kinds); err != nil {
		return err
	}
	queues, kinds = c.missing(names)
	if len(queues) == 0 {
		return nil
	}
	if err := c.db.InsertRoutes(ctx, db.InsertRoutesParams{Queues: queues, Kinds: kinds}); err != nil {
		return fmt.Errorf("add routes: %w", err)
	}
	return c.find(ctx, queues, kinds)
}

func (c *Dictionary) missing(names []create.Route) (queues, kinds []string) {
	seen := map[create.Route]bool{}
	for _, n := range names {
		if _, ok := c.ID(n); ok || seen[n] {
			continue
		}
		seen[n] = true
		queues, kinds = append(queues, n.Queue), append(kinds, n.Kind)
	}
	return queues, kinds
}

func (c *Dictionary) find(ctx context.Context, queues, kinds []string) error {
	edition := c.Edition()
	rows, err := c.db.FindRoutes(ctx, db.FindRoutesParams{Queues: queues, Kinds: kinds})
	if err != nil {
		return fmt.Errorf("find routes: %w", err)
	}
	for _, r := range rows {
		c.add(edition, r.ID, create.Route{Queue: r.Queue, Kind: r.Kind})
	}
	return nil
}

// Names gives the pair of a number, reading the dictionary again when
// another node has added it.
func (c *Dictionary) Names(ctx context.Context, id int32) (create.Route, error) {
	if name, ok := c.Name(id); ok {
		return name, nil
	}
	if _, err := c.Routes(ctx); err != nil {
		return create.Route{}, err
	}
	name, ok := c.Name(id)
	if !ok {
		return create.Route{}, fmt.Errorf("route %d (an internal ID for a queue and job kind) is not in the dictionary", id)
	}
	return name, nil
}

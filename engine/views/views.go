// Package views (internal to the engine, not API) reads the facts for people and programs:
// lists and search, the graph of a workflow with its timeline and paths, why a job does not
// run, statistics, and which jobs an operation on many takes. It writes nothing.
//
// What people look at goes over a pool of its own, so that it never holds up the
// work. Every method may be called from several goroutines; there are none of its
// own.
package views

import (
	"context"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Writer is what the views need of those who write the facts.
type Writer interface {
	// Route is what a number of the dictionary stands for.
	Route(ctx context.Context, id int32) (dispatch.Route, error)
	// Routes is the whole dictionary.
	Routes(ctx context.Context) ([]dispatch.Route, error)
	// LayOut makes and stores the cards of a graph to which was appended.
	LayOut(ctx context.Context, id uid.Workflow, g layout.Structure) error
}

// Views reads what a Writer has written.
type Views struct {
	writer   Writer
	clock    *pg.Clock
	read     *pgxpool.Pool // nil: see still
	moment   pgx.Tx        // nil, unless still has made these views
	db       *db.Queries   // for programs and the leader, who do not wait for people
	rdb      *db.Queries   // over read
	held     *atomic.Pointer[Leases]
	pictures *pictures
}

// New gives the views of a database.
func New(server *pg.Server, writer Writer) *Views {
	return &Views{
		writer: writer, clock: server.Clock, read: server.Read, db: db.New(server.Main), rdb: db.New(server.Read),
		held: new(atomic.Pointer[Leases]), pictures: new(pictures),
	}
}

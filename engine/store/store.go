// Package store (internal to the engine, not API) writes the facts: submissions, the ends
// of attempts, commands and operations, takeovers, partitions and what the retention
// removes. Each change is one transaction.
//
// Open starts the goroutines that commit submissions in groups; Close waits for
// them. Every method may be called from several goroutines. The package assumes
// READ COMMITTED, which its connections ask for, and a schema that package schema
// has migrated.
package store

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/routes"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/schema"
)

// Config of a store.
type Config struct {
	// WentBack is told when the database turns out to have lost what was committed:
	// a standby that lagged behind has taken its place, or a backup. It must not
	// block. Nil: nobody is.
	WentBack func()
	// MaxBody is the largest args or result of a job, in bytes. 0: 1 MiB.
	MaxBody int
	// MaxNodes is the most nodes of one workflow. 0: 1,100,000.
	MaxNodes int
	// Logger takes what changes the state of the system. Nil: none.
	Logger *slog.Logger
}

// Store is an open database.
type Store struct {
	*takeover.Reader // what the scheduler reads, and the takeover

	config       Config
	server       *pg.Server
	mainPool     *pgxpool.Pool
	flushPool    *pgxpool.Pool
	queries      *db.Queries // over main
	flushQueries *db.Queries // over flush
	clock        *pg.Clock
	log          *slog.Logger

	routes *routes.Dictionary
	// lockedRuns belongs to the call of Post that is under way.
	lockedRuns lockedRuns
	knownDays  dayCache

	// Keys of work that exists only once.
	Keys *unique.Keys

	streamSemaphore chan struct{} // holds one for each stream that has a connection
	plainSubmits    submitQueue
	keyedSubmits    submitQueue     // those with unique keys: nobody else waits for a key
	openCtx         context.Context // ends when Close begins
	cancelOpenCtx   context.CancelFunc
	committers      sync.WaitGroup

	cascadeLimit int32 // replaces dag.CascadeLimit when positive
	cascadeChunk int32 // replaces the constant of that name when positive
}

// connsReservedFromStreams is the number of connections that streams of nodes leave to what
// is short: what they need themselves while they hold one, new routes, and the
// leader's work. They stay open for as long as their senders take.
const connsReservedFromStreams = 3

// plainCommitters is the number of groups of submissions that commit side by side.
const plainCommitters = 2

// Open checks the version of the schema on a server. It does not migrate. The
// server is closed after the store.
func Open(ctx context.Context, server *pg.Server, config Config) (*Store, error) {
	if config.MaxBody == 0 {
		config.MaxBody = 1 << 20
	}
	if config.MaxNodes == 0 {
		config.MaxNodes = dag.DefaultLimits.Nodes
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{
		Reader: takeover.NewReader(server, config.Logger),
		config: config, server: server, clock: server.Clock, log: config.Logger,
		mainPool: server.Main, flushPool: server.Flush,
		queries: db.New(server.Main), flushQueries: db.New(server.Flush),
	}
	s.routes = routes.New(s.queries, s.flushQueries)
	s.lockedRuns = lockedRuns{}
	server.Greet(s.checkNotGoneBack)
	if err := schema.Check(ctx, s.flushPool); err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	if _, err := s.clock.Read(ctx); err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	s.Keys = unique.New(s.flushPool)
	s.plainSubmits.init()
	s.keyedSubmits.init()
	s.streamSemaphore = make(chan struct{}, max(int(s.mainPool.Config().MaxConns)-connsReservedFromStreams, 1))
	s.openCtx, s.cancelOpenCtx = context.WithCancel(context.WithoutCancel(ctx))
	for range plainCommitters {
		s.committers.Go(func() { s.commitGroups(&s.plainSubmits) })
	}
	s.committers.Go(func() { s.commitGroups(&s.keyedSubmits) })
	return s, nil
}

// checkNotGoneBack, on a new connection, that the database has not gone back.
func (s *Store) checkNotGoneBack(ctx context.Context, conn *pgx.Conn) error {
	lost, err := s.routes.Verify(ctx, conn)
	if err != nil || lost == 0 {
		return err
	}
	s.knownDays.clear()
	s.log.Warn("the database has gone back to an earlier state", "routes_lost", lost)
	if s.config.WentBack != nil {
		s.config.WentBack()
	}
	return nil
}

// Route is what a number of the dictionary stands for.
func (s *Store) Route(ctx context.Context, id int32) (dispatch.Route, error) {
	return s.routes.Route(ctx, id)
}

// RouteID returns the number of a queue and kind if this node has met them.
func (s *Store) RouteID(queue, kind string) (id int32, ok bool) {
	return s.routes.ID(create.Route{Queue: queue, Kind: kind})
}

// Routes reads the whole dictionary.
func (s *Store) Routes(ctx context.Context) ([]dispatch.Route, error) { return s.routes.Routes(ctx) }

// Close ends the groups in flight.
func (s *Store) Close() {
	s.cancelOpenCtx()
	s.plainSubmits.close()
	s.keyedSubmits.close()
	s.committers.Wait()
}

package dsn

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// hookTime bounds a Hook.
const hookTime = 10 * time.Second

// Hook changes how one connection is made, such as its password or its dialer.
type Hook = func(context.Context, *pgx.ConnConfig) error

// Source says how to connect to one database. Several goroutines may use it.
type Source struct {
	address string
	hook    Hook
	last    atomic.Pointer[pgxpool.Config] // as the address was last read
	own     sync.Map                       // the addresses of proxies at which each connection has its own session

	lastHost  atomic.Pointer[hostPort] // nil until a connection has passed the checks
	timelines timelines
}

// NewSource checks an address. hook may be nil.
func NewSource(address string, hook Hook) (*Source, error) {
	config, err := Parse(address)
	if err != nil {
		return nil, fmt.Errorf("postgres dsn: %w", err)
	}
	s := &Source{address: address, hook: hook}
	s.last.Store(config)
	return s, nil
}

// Pool returns what the address says about pools. Each connection of a pool still
// needs Next.
func (s *Source) Pool() *pgxpool.Config { return s.last.Load().Copy() }

// Next returns how any program would make the next connection. It reads the files with
// passwords and certificates again, and calls the hook. While a file cannot be read,
// as in the middle of its replacement, what was read last still counts.
func (s *Source) Next(ctx context.Context) (*pgx.ConnConfig, error) {
	if config, err := Parse(s.address); err == nil {
		s.last.Store(config)
	}
	config := s.last.Load().ConnConfig.Copy()
	if s.hook != nil {
		bounded, cancel := context.WithTimeout(ctx, hookTime)
		defer cancel()
		if err := s.hook(bounded, config); err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return nil, fmt.Errorf("%w: %w", refusal(sqlstate.HookFailed, "BeforeConnect failed"), err)
		}
	}
	s.tryLastHostFirst(&config.Config)
	config.OnPgError = keeps
	return config, nil
}

// Connect opens a connection as Require describes it.
func (s *Source) Connect(ctx context.Context, schema string, special map[string]string) (*pgx.Conn, error) {
	config, err := s.Next(ctx)
	if err != nil {
		return nil, err
	}
	s.Require(config, schema, special)
	return pgx.ConnectConfig(ctx, config)
}

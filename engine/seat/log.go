package seat

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched"
)

// appendTime bounds how long an entry may take. After that it may or may not be in
// the log, and only a new reader of the log can tell.
const appendTime = 5 * time.Second

// log is the log of one term, as hashicorp/raft wants it. It is read once, when the
// term begins: after that nobody else writes it. Every write checks in the same
// transaction that this still holds.
type log struct {
	*raft.InmemStore // what is read; and the votes, which the only voter need not keep
	server           *pg.Server
	term             int64
	timeline         int32
	failed           func(error)

	writing sync.Mutex // of entries
	conn    *pgxpool.Conn
	broken  error // the first failure: no entry may follow

	keeping  sync.Mutex // of the rest
	snapshot *snapshot  // nil: none
}

var (
	_ raft.LogStore      = (*log)(nil)
	_ raft.StableStore   = (*log)(nil)
	_ raft.SnapshotStore = (*log)(nil)
)

// openLog reads the log for whoever has taken the seat. failed is told, once, that an
// entry could not be written.
func openLog(ctx context.Context, server *pg.Server, term int64, timeline int32, failed func(error)) (*raftsched.Disk, error) {
	l := &log{InmemStore: raft.NewInmemStore(), server: server, term: term, timeline: timeline, failed: failed}
	var err error
	l.conn, err = server.Flush.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	if err := l.read(ctx); err != nil {
		l.conn.Release()
		return nil, fmt.Errorf("read the log: %w", err)
	}
	return &raftsched.Disk{Log: l, Stable: l, Snapshots: l, Close: func() error {
		l.conn.Release()
		return nil
	}}, nil
}

func (l *log) read(ctx context.Context) error {
	q := db.New(l.conn)
	bodies, err := q.SeatSnapshot(ctx)
	if err != nil {
		return err
	}
	var last, term uint64
	if len(bodies) > 0 {
		l.snapshot, err = decodeSnapshot(bodies[0])
		if err != nil {
			return err
		}
		last, term = l.snapshot.meta.Index, l.snapshot.meta.Term
	}
	rows, err := q.SeatLog(ctx)
	if err != nil {
		return err
	}
	entries := make([]*raft.Log, len(rows))
	for i, r := range rows {
		e, err := decodeEntry(uint64(r.Index), r.Entry)
		if err != nil {
			return err
		}
		if i > 0 && e.Index != entries[i-1].Index+1 || i == 0 && e.Index > last+1 {
			return fmt.Errorf("entries before %d are missing", e.Index)
		}
		entries[i], term = e, max(term, e.Term)
	}
	if term > 0 {
		if err := l.SetUint64([]byte("CurrentTerm"), term); err != nil {
			return err
		}
	}
	return l.InmemStore.StoreLogs(entries)
}

// StoreLog implements raft.LogStore.
func (l *log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. An entry whose write has failed may be there
// all the same. Raft would go on and write another one in its place.
func (l *log) StoreLogs(entries []*raft.Log) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	if l.broken != nil {
		return l.broken
	}
	p := db.AppendToSeatParams{Term: l.term, Timeline: l.timeline, Indexes: make([]int64, len(entries)), Entries: make([][]byte, len(entries))}
	for i, e := range entries {
		p.Indexes[i], p.Entries[i] = int64(e.Index), encodeEntry(e)
	}
	ctx, cancel := context.WithTimeout(context.Background(), appendTime)
	defer cancel()
	conn := l.conn.Conn().PgConn()
	pg.TakeWarning(conn)
	err := db.New(l.conn).AppendToSeat(ctx, p)
	if message, warned := pg.TakeWarning(conn); err == nil && warned {
		err = errors.New(message) // no standby may have it
	}
	if err != nil {
		l.broken = err
		l.failed(fmt.Errorf("write the log: %w", err))
		return err
	}
	return l.InmemStore.StoreLogs(entries)
}

// DeleteRange implements raft.LogStore: a snapshot stands for the entries.
func (l *log) DeleteRange(first, last uint64) error {
	err := l.keep(func(ctx context.Context, q *db.Queries) error {
		return q.TrimSeatLog(ctx, db.TrimSeatLogParams{First: int64(first), Last: int64(last)})
	})
	if err != nil {
		return err
	}
	return l.InmemStore.DeleteRange(first, last)
}

// keep writes something else than entries, as long as this is the log's writer.
func (l *log) keep(write func(context.Context, *db.Queries) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), appendTime)
	defer cancel()
	tx, err := pg.Begin(ctx, l.server.Flush)
	if err != nil {
		return err
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	q := db.New(tx)
	if err := q.HoldSeat(ctx, db.HoldSeatParams{Term: l.term, Timeline: l.timeline}); err != nil {
		return err
	}
	if err := write(ctx, q); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

func encodeEntry(e *raft.Log) []byte {
	b := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+1+len(e.Data)), e.Term)
	return append(append(b, byte(e.Type)), e.Data...)
}

func decodeEntry(index uint64, b []byte) (*raft.Log, error) {
	term, n := binary.Uvarint(b)
	if n <= 0 || n == len(b) {
		return nil, fmt.Errorf("entry %d is damaged", index)
	}
	return &raft.Log{Index: index, Term: term, Type: raft.LogType(b[n]), Data: b[n+1:]}, nil
}

// snapshot is the state up to an entry.
type snapshot struct {
	meta  raft.SnapshotMeta
	state []byte
}

func (s *snapshot) encode() []byte {
	members := raft.EncodeConfiguration(s.meta.Configuration)
	b := make([]byte, 0, 4*binary.MaxVarintLen64+len(members)+len(s.state))
	for _, v := range []uint64{s.meta.Index, s.meta.Term, s.meta.ConfigurationIndex, uint64(len(members))} {
		b = binary.AppendUvarint(b, v)
	}
	return append(append(b, members...), s.state...)
}

func decodeSnapshot(b []byte) (*snapshot, error) {
	var v [4]uint64
	for i := range v {
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, errors.New("the snapshot is damaged")
		}
		v[i], b = value, b[n:]
	}
	if v[3] > uint64(len(b)) {
		return nil, errors.New("the snapshot is damaged")
	}
	return &snapshot{state: b[v[3]:], meta: raft.SnapshotMeta{
		Version: 1, ID: fmt.Sprintf("%d-%d", v[1], v[0]), Index: v[0], Term: v[1], ConfigurationIndex: v[2],
		Configuration: raft.DecodeConfiguration(b[:v[3]]), Size: int64(len(b)) - int64(v[3]),
	}}, nil
}

// Create implements raft.SnapshotStore.
func (l *log) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{log: l, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term, Configuration: members, ConfigurationIndex: membersIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (l *log) List() ([]*raft.SnapshotMeta, error) {
	l.keeping.Lock()
	defer l.keeping.Unlock()
	if l.snapshot == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{&l.snapshot.meta}, nil
}

// Open implements raft.SnapshotStore.
func (l *log) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	l.keeping.Lock()
	defer l.keeping.Unlock()
	if l.snapshot == nil || l.snapshot.meta.ID != id {
		return nil, nil, fmt.Errorf("there is no snapshot %s", id)
	}
	return &l.snapshot.meta, io.NopCloser(bytes.NewReader(l.snapshot.state)), nil
}

// sink collects a snapshot.
type sink struct {
	bytes.Buffer
	log    *log
	meta   raft.SnapshotMeta
	closed bool
	err    error
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error { return nil }

// Close implements raft.SnapshotSink: it stores the snapshot, the first time.
func (s *sink) Close() error {
	if !s.closed {
		s.closed, s.err = true, s.store()
	}
	return s.err
}

func (s *sink) store() error {
	s.meta.Size = int64(s.Len())
	made := &snapshot{meta: s.meta, state: s.Bytes()}
	if err := s.log.keep(func(ctx context.Context, q *db.Queries) error { return q.KeepSeatSnapshot(ctx, made.encode()) }); err != nil {
		return fmt.Errorf("keep a snapshot: %w", err)
	}
	s.log.keeping.Lock()
	defer s.log.keeping.Unlock()
	s.log.snapshot = made
	return nil
}

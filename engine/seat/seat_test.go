package seat

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/raftsched"
)

func TestMain(m *testing.M) {
	code := pgtest.Main(m)
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

func open(t *testing.T, dsn string) *pg.Server {
	t.Helper()
	server, err := pg.Open(t.Context(), pg.Config{DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	return server
}

// replica is one whose looks happen when the test says so. It reigns until it is told
// to end.
type replica struct {
	*Seat
	t       *testing.T
	reigns  chan *raftsched.Disk
	cut     map[string]bool // whom it does not reach
	workers bool
}

// running has the *Seat of each replicaKey, so that calls arrive.
var running sync.Map

type replicaKey struct {
	server *pg.Server
	name   string
}

func join(t *testing.T, server *pg.Server, name string, features map[string]uint64) *replica {
	t.Helper()
	r := &replica{t: t, reigns: make(chan *raftsched.Disk, 10), cut: map[string]bool{}}
	s, err := Open(t.Context(), Config{
		Server: server, Self: Replica{Name: name, Version: name, Addresses: []string{}, Key: []byte(name), Features: features},
		Reign: func(ctx context.Context, log *raftsched.Disk) error {
			r.reigns <- log
			<-ctx.Done()
			return errors.Join(ctx.Err(), log.Close())
		},
		Reaches: func(_ context.Context, to string) error {
			if r.cut[to] {
				return errors.New("cut off")
			}
			if other, ok := running.Load(replicaKey{server, to}); ok {
				other.(*Seat).ProbedBy(name)
			}
			return nil
		},
		Workers: func() bool { return r.workers }, Called: func() bool { return r.workers }, Changed: func() {}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	r.Seat = s
	running.Store(replicaKey{server, name}, s)
	t.Cleanup(func() { s.Close(context.Background()) })
	return r
}

// log of the reign that begins now.
func (r *replica) begins() *raftsched.Disk {
	r.t.Helper()
	select {
	case log := <-r.reigns:
		return log
	case <-time.After(time.Minute):
		r.t.Fatal("it does not lead")
		return nil
	}
}

func (r *replica) looks(times int) {
	for range times {
		r.poll()
	}
}

func (r *replica) leads() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reign != nil
}

// ends waits for the end of the reign that a look has found to be over.
func (r *replica) ends() {
	r.t.Helper()
	await.Until(r.t, "it no longer leads", func() bool { return !r.leads() })
}

func entry(index uint64, text string) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: []byte(text)}
}

func texts(t *testing.T, log *raftsched.Disk) string {
	t.Helper()
	last, err := log.Log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for i := uint64(1); i <= last; i++ {
		var e raft.Log
		if err := log.Log.GetLog(i, &e); err != nil {
			t.Fatal(err)
		}
		all = append(all, string(e.Data))
	}
	return strings.Join(all, " ")
}

// A holder that stood still writes nothing once another one has the seat.
func TestOnlyTheHolderWrites(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a := join(t, server, "a", nil)
	a.poll()
	old := a.begins()
	if err := old.Log.StoreLog(entry(1, "one")); err != nil {
		t.Fatal(err)
	}
	b := join(t, server, "b", nil)
	b.cut["a"] = true
	b.looks(pollsUntilStale)
	if b.leads() {
		t.Fatal("it takes the seat too early")
	}
	b.poll()
	log := b.begins()
	if got := texts(t, log); got != "one" {
		t.Errorf("the new holder reads %q", got)
	}
	if err := old.Log.StoreLog(entry(2, "late")); pg.Code(err) != "HD002" {
		t.Errorf("the old holder writes: %v", err)
	}
	if a.Holds(t.Context()) || !b.Holds(t.Context()) {
		t.Error("they do not know who has the seat")
	}
	if err := log.Log.StoreLog(entry(2, "two")); err != nil {
		t.Error(err)
	}
	a.ends()
	a.poll()
	if a.leads() {
		t.Error("the old holder takes the seat back")
	}
}

// A server that was promoted may lack what the holder has written last.
func TestPromotedServer(t *testing.T) {
	server := open(t, enginetest.Database(t))
	log, err := openLog(t.Context(), server, 0, -7, func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if err := log.Log.StoreLog(entry(1, "one")); pg.Code(err) != "HD002" || !strings.Contains(err.Error(), "promoted") {
		t.Errorf("on another timeline: %v", err)
	}
}

// What a holder is still writing when it loses the seat is in the log that its
// successor reads.
func TestFirstTheSeatThenTheLog(t *testing.T) {
	dsn := enginetest.Database(t)
	server := open(t, dsn)
	a := join(t, server, "a", nil)
	a.poll()
	a.begins()
	conn, err := server.Main.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	tx, err := conn.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec(t.Context(), `SELECT heddle_append(1, heddle_timeline(), '{1}', ARRAY['\x010067'::bytea])`); err != nil {
		t.Fatal(err)
	}
	b := join(t, server, "b", nil)
	b.cut["a"] = true
	taken := make(chan struct{})
	go func() { defer close(taken); b.looks(pollsUntilStale + 1) }()
	await.Until(t, "the other replica waits for the lock", func() (waits bool) {
		if err := server.Read.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND NOT granted)`).Scan(&waits); err != nil {
			t.Fatal(err)
		}
		return waits
	})
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	await.Receive(t, "the other replica has looked", taken)
	if got := texts(t, b.begins()); got != "g" {
		t.Errorf("the new holder reads %q", got)
	}
}

// An entry whose write has failed may be in the log. So the reign ends, and the next one
// reads what is there.
func TestFailedWriteEndsTheReign(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a := join(t, server, "a", nil)
	a.poll()
	log := a.begins()
	if err := log.Log.StoreLog(entry(1, "one")); err != nil {
		t.Fatal(err)
	}
	pgtest.Exec(t, server.Main.Config().ConnString(), `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE '%heddle_append%' AND pid <> pg_backend_pid() AND datname = current_database()`)
	for range 2 {
		if err := log.Log.StoreLog(entry(2, "two")); err == nil {
			t.Error("it is written over a connection that is gone")
		}
	}
	a.ends()
	a.poll()
	if got := texts(t, a.begins()); got != "one" {
		t.Errorf("it reads %q", got)
	}
}

// A replica that could not lead says so, until somebody has led for a while.
func TestFailuresAreForgotten(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a, b := join(t, server, "a", nil), join(t, server, "b", nil)
	trouble := func() string {
		var st raftsched.Status
		a.Describe(&st)
		return st.Trouble
	}
	for range 2 {
		a.poll()
		a.begins()
		a.reign.end(errors.New("postgres is away"))
		a.ends()
	}
	if got := trouble(); !strings.Contains(got, "postgres is away") {
		t.Fatalf("its trouble is %q", got)
	}
	b.cut["a"] = true
	b.looks(pollsUntilStale + 1)
	b.begins()
	for _, since := range []time.Duration{0, shortReign} {
		if got := trouble(); got == "" {
			t.Errorf("forgotten after %v", since)
		}
		a.poll()
		a.holderSince = a.holderSince.Add(-since)
		b.poll()
		a.poll()
	}
	if got := trouble(); got != "" {
		t.Errorf("its trouble is still %q", got)
	}
}

// While Postgres does not answer, nobody can beat. That is no reason to take the seat.
func TestSilenceIsNoDeath(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a, b := join(t, server, "a", nil), join(t, server, "b", nil)
	a.poll()
	a.begins()
	b.cut["a"] = true
	b.poll()
	exec(t, server, `ALTER TABLE seat RENAME TO away`)
	b.looks(2 * pollsUntilStale)
	exec(t, server, `ALTER TABLE away RENAME TO seat`)
	b.looks(pollsUntilStale - 1)
	if b.leads() {
		t.Fatal("looks without an answer count")
	}
	a.poll() // its beat
	b.looks(pollsUntilStale)
	if b.leads() || !a.leads() {
		t.Error("the beat does not count")
	}
}

// A holder that is alone writes nothing, and a newcomer still does not take it for dead.
func TestTheHolderBeatsOnlyForOthers(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a := join(t, server, "a", nil)
	a.poll()
	a.begins()
	a.poll()
	alone := a.lastSeen
	a.looks(pollsUntilDead)
	if a.lastSeen != alone || !a.leads() {
		t.Fatalf("the seat has changed from %+v to %+v", alone, a.lastSeen)
	}
	b := join(t, server, "b", nil)
	b.cut["a"] = true
	keepsSeat := func() bool {
		for range pollsUntilDead + 1 {
			b.poll()
			a.poll()
		}
		return a.leads() && !b.leads()
	}
	if !keepsSeat() {
		t.Fatal("the newcomer has taken the seat")
	}
	if err := a.readReplicas(t.Context()); err != nil {
		t.Fatal(err)
	}
	exec(t, server, `UPDATE replicas SET seen_at = seen_at - interval '1 hour'`)
	if !keepsSeat() {
		t.Error("the holder has lost the seat because the clock has jumped")
	}
}

// A holder that is late but still answers calls gets more time.
func TestSlowHolder(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a, b := join(t, server, "a", nil), join(t, server, "b", nil)
	a.poll()
	a.begins()
	b.looks(pollsUntilDead)
	if b.leads() {
		t.Fatal("it takes the seat from one that answers")
	}
	b.poll()
	b.begins()
}

func exec(t *testing.T, server *pg.Server, sql string) {
	t.Helper()
	if _, err := server.Main.Exec(t.Context(), sql, pgx.QueryExecModeExec); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// The log gets a new format once all replicas understand it. Those of a minute ago do
// not count. An older version that comes later leaves the log alone.
func TestNewerLogs(t *testing.T) {
	server := open(t, enginetest.Database(t))
	old := join(t, server, "old", map[string]uint64{"x": 1})
	a := join(t, server, "a", map[string]uint64{"x": 2, "y": 1})
	a.poll()
	a.begins()
	want := func(x, y uint64) {
		t.Helper()
		got, err := a.Agree(t.Context(), map[string]uint64{"x": 2, "y": 1})
		if err != nil || got["x"] != x || got["y"] != y {
			t.Errorf("agreed on %v, %v; want x %d, y %d", got, err, x, y)
		}
	}
	want(1, 0)
	exec(t, server, `UPDATE replicas SET seen_at = now() - interval '61 s' WHERE name = 'old'`)
	want(2, 1)
	old.cut["a"] = true
	old.looks(3 * pollsUntilStale)
	var st raftsched.Status
	old.Describe(&st)
	if old.leads() || !strings.Contains(st.Trouble, "upgrade") {
		t.Errorf("an old version leads over a newer log, or says nothing: %q", st.Trouble)
	}
	newer := join(t, server, "newer", map[string]uint64{"x": 3, "y": 1})
	newer.cut["a"] = true
	newer.looks(pollsUntilStale + 1)
	newer.begins()
}

// A holder that stops gives the seat to the youngest replica, which takes it at its next
// look. Nobody else does.
func TestGivenSeat(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a, b, c := join(t, server, "a", nil), join(t, server, "b", nil), join(t, server, "c", nil)
	a.poll()
	a.begins()
	if err := a.readReplicas(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := a.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.poll()
	b.poll()
	c.poll()
	c.begins()
	if a.leads() || b.leads() {
		t.Error("somebody else leads")
	}
	if leader, known := a.Leader(); !known || leader.ID != "c" {
		t.Errorf("a takes %v for the leader", leader)
	}
	if name, err := c.Transfer(t.Context(), "b"); err != nil || name != "b" {
		t.Errorf("%q, %v", name, err)
	}
	b.poll()
	b.begins()
	if _, err := b.Transfer(t.Context(), "nobody"); !errors.Is(err, raftsched.ErrNoMember) {
		t.Error(err)
	}
}

// Snapshots stand for the entries before them.
func TestSnapshots(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a := join(t, server, "a", nil)
	a.poll()
	log := a.begins()
	for i := range uint64(5) {
		if err := log.Log.StoreLog(entry(i+1, fmt.Sprint(i+1))); err != nil {
			t.Fatal(err)
		}
	}
	members := raft.Configuration{Servers: []raft.Server{{ID: "engine", Address: "engine"}}}
	sink, err := log.Snapshots.Create(1, 3, 1, members, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write([]byte("one to three")); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(sink.Close(), sink.Close(), log.Log.DeleteRange(1, 3)); err != nil {
		t.Fatal(err)
	}
	b := join(t, server, "b", nil)
	b.cut["a"] = true
	b.looks(pollsUntilStale + 1)
	log = b.begins()
	first, _ := log.Log.FirstIndex()
	last, _ := log.Log.LastIndex()
	all, err := log.Snapshots.List()
	if err != nil || first != 4 || last != 5 || len(all) != 1 || all[0].Index != 3 || len(all[0].Configuration.Servers) != 1 {
		t.Fatalf("entries %d to %d, snapshots %+v, %v", first, last, all, err)
	}
	_, body, err := log.Snapshots.Open(all[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	text := make([]byte, 100)
	if n, _ := body.Read(text); string(text[:n]) != "one to three" {
		t.Errorf("the snapshot is %q", text[:n])
	}
}

// A leader that lives but cannot be called by most replicas loses the seat to one that
// they can call. One that cannot call the others takes it from nobody.
func TestUnreachableLeader(t *testing.T) {
	server := open(t, enginetest.Database(t))
	a, b, c, d := join(t, server, "a", nil), join(t, server, "b", nil), join(t, server, "c", nil), join(t, server, "d", nil)
	a.poll()
	a.begins()
	try := func(all ...*replica) {
		for range pollsUntilStale + 1 {
			for _, r := range all {
				a.poll()
				r.poll()
				r.probeLeader()
				r.refreshReplicas()
			}
		}
	}
	b.cut["a"], b.cut["c"], b.cut["d"] = true, true, true
	try(b, c, d)
	if b.leads() || !a.leads() {
		t.Fatal("one that is cut off takes the seat")
	}
	b.cut = map[string]bool{"a": true}
	try(b, c, d)
	if b.leads() {
		t.Fatal("one replica of four takes the seat")
	}
	c.cut["a"], d.cut["a"] = true, true
	for range 3 {
		try(b, c, d)
	}
	a.ends()
	n := 0
	for _, r := range []*replica{b, c, d} {
		if r.leads() {
			n++
		}
	}
	if n != 1 {
		t.Errorf("%d others lead", n)
	}
}

// Where replicas cannot call each other, the one that has workers leads. As long as it
// has them, it stays.
func TestLeaderWithoutWorkers(t *testing.T) {
	server := open(t, enginetest.Database(t))
	web, one, two := join(t, server, "web", nil), join(t, server, "one", nil), join(t, server, "two", nil)
	all := []*replica{web, one, two}
	for _, r := range all {
		r.cut = map[string]bool{"web": true, "one": true, "two": true}
	}
	web.poll()
	web.begins()
	one.workers, two.workers = true, true
	for range 5 * pollsUntilStale {
		for _, r := range all {
			r.poll()
			r.probeLeader()
			r.refreshReplicas()
		}
	}
	if web.leads() || one.leads() == two.leads() {
		t.Errorf("led by web: %t, one: %t, two: %t", web.leads(), one.leads(), two.leads())
	}
	if term := web.lastSeen.term; term != 2 {
		t.Errorf("they took turns up to term %d", term)
	}
}

package logs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/uid"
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

// place has the logs of a database of its own.
type place struct {
	*Logs
	t   *testing.T
	now atomic.Int64 // added to the clock
	job uid.Job

	reign model.Reign
}

func open(t *testing.T) *place {
	t.Helper()
	t.Parallel()
	dsn := enginetest.Database(t)
	server, err := pg.Open(t.Context(), pg.Config{DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	s, err := store.Open(t.Context(), server, store.Config{MaxBody: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	if err := s.EnsurePartitions(t.Context()); err != nil {
		t.Fatal(err)
	}
	p := &place{t: t, job: uid.Job{Workflow: uid.Workflow(uuid.Must(uuid.NewV7())), Node: 2}}
	if err := server.Main.QueryRow(t.Context(), "SELECT epoch, heddle_timeline() FROM fence").Scan(&p.reign.Epoch, &p.reign.Timeline); err != nil {
		t.Fatal(err)
	}
	p.Logs = New(Config{
		Reign: func() (model.Reign, bool) { return p.reign, true }, LeaseOf: func(uid.Job) (uint64, bool) { return 0, false },
		WritePool: server.Main, ReadPool: server.Read, Logger: slog.New(slog.DiscardHandler), OnNews: func([]uid.Workflow) {},
		Now: func() int64 { return time.Now().UnixMicro() + p.now.Load() },
	})
	t.Cleanup(p.Wait)
	return p
}

// chunk has the lines of these numbers.
func chunk(first, last int64) *heddlev1.LogChunk {
	var lines heddlev1.LogLines
	for n := first; n <= last; n++ {
		lines.Lines = append(lines.Lines, &heddlev1.StoredLine{Number: n, Text: fmt.Append(nil, n)})
	}
	text, err := proto.Marshal(&lines)
	if err != nil {
		panic(err)
	}
	return &heddlev1.LogChunk{First: first, Last: last, Lines: text}
}

// news of an attempt.
func (p *place) news(lease uint64, chunks ...*heddlev1.LogChunk) model.News {
	return model.News{Job: p.job, JobNews: &heddlev1.JobNews{Lease: &heddlev1.HeldLease{Lease: lease}, Attempt: int32(lease), Again: lease > 1, Chunks: chunks}}
}

func (p *place) tells(news ...model.News) {
	p.t.Helper()
	if err := p.Tell(p.t.Context(), news); err != nil {
		p.t.Fatal(err)
	}
}

// lines reads all lines of a node that came behind some place; next is behind them.
func (p *place) lines(node int32, after int64) (all []*heddlev1.LogLine, next int64) {
	p.t.Helper()
	for more := true; more; {
		var lines []*heddlev1.LogLine
		var err error
		lines, after, more, err = p.Lines(p.t.Context(), p.job.Workflow, node, after)
		if err != nil {
			p.t.Fatal(err)
		}
		all = append(all, lines...)
	}
	return all, after
}

// kept lists the numbers of the lines of an attempt.
func (p *place) kept(lease uint64) (numbers []int64) {
	p.t.Helper()
	lines, _ := p.lines(p.job.Node, 0)
	for _, l := range lines {
		if l.GetLease() == lease {
			numbers = append(numbers, l.GetNumber())
		}
	}
	return numbers
}

// A job that logs for long keeps its first and its newest lines. What is sent twice is there
// once.
func TestLongLog(t *testing.T) {
	p := open(t)
	for first := int64(1); first <= 3000; first += 50 {
		p.tells(p.news(1, chunk(first, first+49)))
		if first%500 == 1 {
			p.tells(p.news(1, chunk(first, first+49)))
		}
	}
	kept := p.kept(1)
	if len(kept) != 1000 || kept[99] != 100 || kept[100] != 2101 || kept[999] != 3000 || !slices.IsSorted(kept) {
		t.Errorf("%d lines are kept: %v", len(kept), kept)
	}
}

// Many jobs that log at the same time share rows. Each has its lines once, also if all of them
// come twice.
func TestManyJobs(t *testing.T) {
	p := open(t)
	const jobs = 3000
	news := func() (all []model.News) {
		for n := range int32(jobs) {
			one := p.news(1, chunk(1, 2), chunk(3, 4))
			one.Job.Node = 1 + (n*7)%jobs // in any order
			all = append(all, one)
		}
		return all
	}
	p.tells(news()...)
	p.tells(news()...)
	var rows int
	if err := p.cfg.ReadPool.QueryRow(t.Context(), "SELECT count(*) FROM job_logs").Scan(&rows); err != nil || rows > jobs/100 {
		t.Errorf("%d rows: %v", rows, err)
	}
	if all, _ := p.lines(0, 0); len(all) != 4*jobs {
		t.Errorf("%d lines", len(all))
	}
	for _, node := range []int32{1, 2, 999, 1000, 1001, 1002, 2500, jobs} {
		lines, _ := p.lines(node, 0)
		if len(lines) != 4 || lines[0].GetNode() != node || lines[3].GetNumber() != 4 {
			t.Errorf("job %d: %v", node, lines)
		}
	}
	if lines, _ := p.lines(jobs+1, 0); len(lines) != 0 {
		t.Errorf("a job that has logged nothing: %v", lines)
	}
}

// Whoever follows gets all lines, also those of a transaction that takes long.
func TestSlowTransaction(t *testing.T) {
	p := open(t)
	tx, err := p.cfg.WritePool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(context.Background()) }()
	if err := tx.SendBatch(t.Context(), &p.buildPipe(t.Context(), p.reign, splitIntoPieces([]model.News{p.news(1, chunk(1, 1))})).Batch).Close(); err != nil {
		t.Fatal(err)
	}
	second := make(chan error, 1)
	go func() { second <- p.Tell(t.Context(), []model.News{p.news(2, chunk(1, 1))}) }()
	await.Until(t, "the second write waits or has ended", func() (waits bool) {
		if err := p.cfg.ReadPool.QueryRow(t.Context(), "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database())").Scan(&waits); err != nil {
			t.Fatal(err)
		}
		return waits || len(second) > 0
	})
	before, next := p.lines(0, 0)
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := await.Receive(t, "the second write ends", second); err != nil {
		t.Fatal(err)
	}
	if after, _ := p.lines(0, next); len(before)+len(after) != 2 {
		t.Errorf("%d lines before the commit and %d behind them, want 2 in all", len(before), len(after))
	}
}

// What an earlier leader has taken in is not stored: workers send it to the new one.
func TestEarlierLeader(t *testing.T) {
	p := open(t)
	p.reign.Epoch--
	if err := p.Tell(t.Context(), []model.News{p.news(1, chunk(1, 1))}); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("an earlier leader: %v", err)
	}
	p.reign.Epoch++
	p.tells(p.news(1, chunk(1, 1)))
	if kept := p.kept(1); len(kept) != 1 {
		t.Errorf("%v are kept", kept)
	}
}

// Of many attempts, the first one and the newest ones keep their lines.
func TestManyAttempts(t *testing.T) {
	p := open(t)
	for lease := uint64(1); lease <= 30; lease++ {
		p.tells(p.news(lease, chunk(1, 2)))
	}
	for lease := uint64(1); lease <= 30; lease++ {
		want := 2
		if lease > 1 && lease <= 21 {
			want = 0
		}
		if kept := p.kept(lease); len(kept) != want {
			t.Errorf("attempt %d has %v, want %d lines", lease, kept, want)
		}
	}
}

// The lines of a job whose day retention has removed keep no others from being stored, nor do
// lines that nobody can read.
func TestLinesThatCannotBeStored(t *testing.T) {
	p := open(t)
	old := p.news(1, chunk(1, 1))
	old.Job.Workflow = uid.First(time.Now().AddDate(0, -2, 0))
	broken := p.news(2, &heddlev1.LogChunk{First: 1, Last: 1, Lines: []byte("no message")})
	p.tells(old, p.news(1, chunk(1, 3)), old, broken)
	if kept := p.kept(1); len(kept) != 3 {
		t.Errorf("%v are kept", kept)
	}
	if kept := p.kept(2); len(kept) != 1 {
		t.Errorf("of what cannot be read: %v", kept)
	}
}

// Progress of a worker that is gone leaves the memory, but stays. What an attempt tells that
// was given up does not count.
func TestProgressOfALostWorker(t *testing.T) {
	p := open(t)
	tell := func(lease uint64, done int64) {
		n := p.news(lease)
		n.Progress = &heddlev1.JobProgress{Done: done, Total: 10, Note: "rows"}
		p.tells(n)
	}
	shows := func(want int64) {
		t.Helper()
		is, err := p.Progress(t.Context(), p.job.Workflow, p.job.Node)
		all, failed := p.Progress(t.Context(), p.job.Workflow, 0)
		if err != nil || failed != nil || is.GetDone() != want || all.GetDone() != want || all.GetTotal() != 10 || all.GetNote() != "rows" {
			t.Errorf("%v %v, %v %v, want %d", is, err, all, failed, want)
		}
	}
	tell(5, 3)
	tell(4, 9)
	shows(3)
	if n := p.writeQuietProgress(t.Context()); n != 0 {
		t.Errorf("%d jobs are silent at once", n)
	}
	p.now.Add(time.Minute.Microseconds())
	if n := p.writeQuietProgress(t.Context()); n != 1 || len(p.board.runs) != 0 {
		t.Errorf("%d jobs are written, %d remembered", n, len(p.board.runs))
	}
	shows(3)
	tell(6, 4)
	shows(4)
}

// A job that was submitted long before the upgrade to logs keeps its lines and its progress. A
// job of a day that is gone does not bring that day back, and holds up no other.
func TestJobsFromBeforeTheUpgrade(t *testing.T) {
	p := open(t)
	today := time.Now().UTC()
	oldDay := func(ago int) uid.Workflow {
		day := today.AddDate(0, 0, -ago)
		name := day.Format("20060102")
		if _, err := p.cfg.WritePool.Exec(t.Context(), "SELECT heddle_ensure_partitions($1, $1)", day); err != nil {
			t.Fatal(err)
		}
		if _, err := p.cfg.WritePool.Exec(t.Context(), "DROP TABLE job_logs_"+name+", job_progress_"+name); err != nil {
			t.Fatal(err)
		}
		return uid.First(day)
	}
	p.job.Workflow = oldDay(30)
	p.tells(p.news(1, chunk(1, 3)))
	if kept := p.kept(1); len(kept) != 3 {
		t.Errorf("%v are kept, want 3 lines", kept)
	}

	want := map[uid.Workflow]int64{oldDay(40): 7, uid.First(today.AddDate(0, 0, -50)): 0}
	for id := range want {
		n := p.news(1)
		n.Job.Workflow, n.Progress = id, &heddlev1.JobProgress{Done: 7}
		p.tells(n)
	}
	p.now.Add(time.Minute.Microseconds())
	p.writeQuietProgress(t.Context())
	if len(p.board.runs) != 0 {
		t.Errorf("%d workflows stay in memory", len(p.board.runs))
	}
	for id, done := range want {
		if is, err := p.Progress(t.Context(), id, p.job.Node); err != nil || is.GetDone() != done {
			t.Errorf("progress of a job from %v: %v, %v; want %d", uid.Time(id), is, err, done)
		}
	}
}

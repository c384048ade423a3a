package sdk

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
)

// stepsWorker is set for the process of a worker that the test kills: the address of the
// engine, and its database.
const stepsWorker = "HEDDLE_TEST_STEPS_WORKER"

var pages = heddle.NewKind[int, int]("m.pages", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1000, Delays: []time.Duration{time.Millisecond}}})

// workUntilKilled runs jobs of many steps, and says on its output what it does.
func workUntilKilled(addr, dsn string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, dsn)
	if err != nil {
		return err
	}
	defer pool.Close()
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{addr}})
	if err != nil {
		return err
	}
	defer client.Close()
	w := heddle.NewWorker(client, heddle.WorkerConfig{})
	pages.Handle(w, func(ctx context.Context, job int) (int, error) {
		sum := 0
		for n := range 100 {
			page, err := heddle.Step(ctx, fmt.Sprint("page/", n), func(context.Context) (int, error) {
				fmt.Printf("runs %d/%d\n", job, n)
				return n, nil
			})
			if err != nil {
				return 0, err
			}
			fmt.Printf("had %d/%d\n", job, n)
			sum += page
		}
		err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `INSERT INTO sums (job, sum) VALUES ($1, $2)`, job, sum); err != nil {
				return err
			}
			return sdkpgx.Done(ctx, tx, sum)
		})
		fmt.Printf("done %d\n", job)
		return -1, errors.Join(err, errors.New("this changes nothing"))
	})
	return w.Run(ctx)
}

// A worker is killed again and again among the steps of its jobs. No step whose result a
// handler has had runs again, and what the handlers write in the end is written once.
func TestWorkerKilledAmongSteps(t *testing.T) {
	t.Parallel()
	var dsn string
	p := openWith(t, func(c *engine.Config) { c.SessionTTL, dsn = time.Second, c.Postgres })
	conn, err := pgx.Connect(p.ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if _, err := conn.Exec(p.ctx, `CREATE TABLE sums (job int4, sum int4)`); err != nil {
		t.Fatal(err)
	}
	const jobs = 4
	var runs []*heddle.Run
	for n := range jobs {
		runs = append(runs, p.submit(pages.Job(n)))
	}
	had := make(map[string]bool)
	ran := 0
	// life runs a worker until it has said so many lines, or all jobs are done.
	life := func(lines int) (over bool) {
		t.Helper()
		w := exec.CommandContext(p.ctx, os.Args[0])
		w.Env, w.Stderr = append(os.Environ(), stepsWorker+"="+p.addr+" "+dsn), os.Stderr
		out, err := w.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for _, run := range runs {
				if _, err := run.Wait(p.ctx); err != nil {
					return
				}
			}
			_ = w.Process.Signal(syscall.SIGTERM)
		}()
		said := bufio.NewScanner(out)
		for said.Scan() {
			what, step, _ := strings.Cut(said.Text(), " ")
			switch {
			case what == "had":
				had[step] = true
			case what == "runs" && had[step]:
				t.Errorf("step %s runs again, though its handler has had the result", step)
			case what == "runs":
				ran++
			}
			lines--
			if lines == 0 {
				_ = w.Process.Kill()
			}
		}
		_ = w.Wait()
		select {
		case <-ended:
			return true
		default:
			return false
		}
	}
	kills := 0
	for ; kills < rounds.Of(4, 40); kills++ {
		if life(1 + rand.IntN(jobs*100/2)) {
			break
		}
	}
	life(0)
	t.Logf("%d kills, %d steps ran for %d results", kills, ran, len(had))
	for n, run := range runs {
		p.ends(run, heddle.Succeeded)
		if sum, err := pages.ResultOf(p.ctx, run, ""); err != nil || sum != 4950 {
			t.Errorf("job %d: %d, %v", n, sum, err)
		}
	}
	var rows, sum int
	if err := conn.QueryRow(p.ctx, `SELECT count(*), sum(sum) FROM sums`).Scan(&rows, &sum); err != nil || rows != jobs || sum != jobs*4950 {
		t.Errorf("the jobs wrote %d rows, in all %d: %v", rows, sum, err)
	}
}

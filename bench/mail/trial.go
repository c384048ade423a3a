package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
)

// trial is one campaign, with its own database, engine and mail server.
type trial struct {
	postgres *pgembed.Server
	db       *pgx.Conn
	server   *server
	engine   *exec.Cmd
	shop     string // the program of the guide
	dir      string
	env      []string // tells programs about the servers

	engineURL  string
	recipients int

	began time.Time
	result
}

// result is what a trial has measured. Only the rate is set for the loop.
type result struct {
	emails                                        int
	elapsed                                       time.Duration // until the last email to a customer
	workerCPU, engineCPU, postgresCPU, commandCPU time.Duration
	workerMB, engineMB                            int
}

func (r result) rate() float64      { return float64(r.emails) / r.elapsed.Seconds() }
func (r result) cpu() time.Duration { return r.workerCPU + r.engineCPU + r.postgresCPU + r.commandCPU }

func (r result) String() string {
	text := fmt.Sprintf("%d emails, %.0f a second", r.emails, r.rate())
	if r.cpu() == 0 {
		return text
	}
	each := func(d time.Duration) int64 { return d.Microseconds() / int64(r.emails) }
	return text + fmt.Sprintf("; CPU µs each: %d = worker %d + engine %d + Postgres %d + command %d; peak MB: worker %d, engine %d",
		each(r.cpu()), each(r.workerCPU), each(r.engineCPU), each(r.postgresCPU), each(r.commandCPU), r.workerMB, r.engineMB)
}

func runTrial(ctx context.Context, postgres *pgembed.Server, dir string, recipients int, do func(context.Context, *trial) error) (_ result, err error) {
	t := &trial{postgres: postgres, shop: filepath.Join(dir, "shop"), recipients: recipients, result: result{emails: recipients * len(subjects())}}
	t.dir, err = os.MkdirTemp(dir, "trial")
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(t.dir)
	t.server, err = serve(*rtt, !*plain, newInbox(recipients))
	if err != nil {
		return result{}, err
	}
	defer t.server.close()
	if err := t.createDatabase(ctx); err != nil {
		return result{}, err
	}
	defer t.db.Close(ctx)
	stop, err := t.startEngine(ctx)
	if err != nil {
		return result{}, err
	}
	defer stop()
	err = do(ctx, t)
	return t.result, err
}

// sendAll lets a sender send the whole campaign, and checks what has arrived.
func (t *trial) sendAll(ctx context.Context, send func(context.Context, *trial) error) error {
	t.began = time.Now()
	if err := send(ctx, t); err != nil {
		return err
	}
	lastAt, err := t.server.inbox.check([2]uint8{1, uint8(len(subjects()) - 1)})
	t.elapsed = lastAt.Sub(t.began)
	return err
}

// createDatabase replaces the previous trial's database, and fills the tables of the guide.
func (t *trial) createDatabase(ctx context.Context) error {
	admin, err := pgx.Connect(ctx, t.postgres.DSN())
	if err != nil {
		return err
	}
	defer admin.Close(ctx)
	const publicSchema = "ALTER ROLE CURRENT_USER SET search_path = public" // as engine dev does
	for _, statement := range []string{"DROP DATABASE IF EXISTS shop WITH (FORCE)", "CREATE DATABASE shop", publicSchema, "CHECKPOINT"} {
		if _, err := admin.Exec(ctx, statement); err != nil {
			return err
		}
	}
	dsn, err := url.Parse(t.postgres.DSN())
	if err != nil {
		return err
	}
	dsn.Path = "/shop"
	t.env = []string{"DATABASE_URL=" + dsn.String(), "SMTP_ADDR=" + t.server.addr, "SMTP_SECURITY=none"}
	t.db, err = pgx.Connect(ctx, dsn.String())
	if err != nil {
		return err
	}
	tables, err := guideBlocks("sql")
	if err != nil {
		return err
	}
	_, err = t.db.Exec(ctx, tables+fmt.Sprintf(`
		INSERT INTO customers SELECT i, 'reader' || i || '@example.org', 'Reader ' || i FROM generate_series(0, %d) i;
		UPDATE campaigns SET offer_subject = '%s', reminder_subject = '%s', offer_text = '%s', reminder_text = '%[4]s';
		ANALYZE`, t.recipients-1, offerSubject, reminderSubject, emailText()))
	return err
}

var engineURL = regexp.MustCompile(`http://127\.0\.0\.1:\d+`)

func (t *trial) startEngine(ctx context.Context) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	t.engine = command(ctx, nil, program("engine"), "serve", "--postgres", t.db.Config().ConnString(), "--log-level", "warn",
		"--allow-anonymous", "admin", "--listen", "127.0.0.1:0", "--data-dir", filepath.Join(t.dir, "engine"), "--max-nodes", strconv.Itoa(t.emails+1000))
	out, err := t.engine.StdoutPipe()
	if err == nil {
		err = t.engine.Start()
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("%w; run make build first", err)
	}
	stop = func() {
		cancel()
		_ = t.engine.Wait() // it reports the interrupt
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		t.engineURL = engineURL.FindString(lines.Text())
		if t.engineURL != "" {
			t.env = append(t.env, "HEDDLE_ENGINE="+t.engineURL)
			return stop, nil
		}
	}
	stop()
	return nil, errors.New("the engine did not start")
}

// program returns the path of one of Heddle's programs.
func program(name string) string { return filepath.Join(*checkout, "bin", name) }

// startWorker starts a worker that lasts as long as ctx, and calls cancel if it ends earlier. stop ends both, and waits for the worker.
func (t *trial) startWorker(ctx context.Context, cancel context.CancelCauseFunc, line []string) (worker *exec.Cmd, stop func(), err error) {
	worker = command(ctx, t.env, line[0], line[1:]...)
	if err := worker.Start(); err != nil {
		return nil, nil, err
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		cancel(errors.Join(errors.New("the worker has ended"), worker.Wait()))
	}()
	return worker, func() { cancel(nil); <-gone }, nil
}

// measure runs a worker, and a command that starts the campaign. It returns the campaign's report.
func (t *trial) measure(ctx context.Context, workerLine []string, start func(context.Context) (*exec.Cmd, error)) (report string, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	worker, stop, err := t.startWorker(ctx, cancel, workerLine)
	if err != nil {
		return "", err
	}
	defer stop()

	t.began = time.Now()
	engineBefore, postgresBefore := cpuTime(t.engine.Process.Pid), cpuTime(t.postgres.Pid())
	cmd, err := start(ctx)
	if err != nil {
		return "", err
	}
	cmd.Stderr = nil
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", errors.Join(fmt.Errorf("%s: %w\n%s", cmd, err, out), context.Cause(ctx))
	}
	select {
	case report = <-t.server.inbox.report:
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	t.workerCPU, t.commandCPU = cpuTime(worker.Process.Pid), cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()
	t.engineCPU, t.postgresCPU = cpuTime(t.engine.Process.Pid)-engineBefore, cpuTime(t.postgres.Pid())-postgresBefore
	t.workerMB, t.engineMB = peakMB(worker.Process.Pid), peakMB(t.engine.Process.Pid)
	return report, nil
}

package sdk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	// collector waits for leave, and then returns so many short items.
	collector = heddle.NewFlowKind[int, string]("tell.collector")
	teller    = heddle.NewFlowKind[string, string]("tell.teller", quickly)
)

func collect(f *heddle.Flow, wanted int) (string, error) {
	leave.Receive(f)
	var items []string
	for len(items) < wanted {
		got := item.Receive(f)
		items = append(items, got[:min(len(got), 5)])
	}
	return strings.Join(items, " "), nil
}

// collected lets a collector read its mailbox, and checks what it returns.
func (p *place) collected(run *heddle.Run, want string) {
	p.t.Helper()
	p.ok(leave.Post(p.ctx, run, heddle.None{}))
	p.ends(run, heddle.Succeeded)
	if got, err := collector.ResultOf(p.ctx, run, ""); got != want {
		p.t.Errorf("collected %q, %v; want %q", got, err, want)
	}
}

// openScene starts an engine for one test that looks into its tables.
func openScene(t *testing.T) *scene {
	t.Parallel()
	p, db := openWithTables(t)
	return &scene{place: p, diary: &diary{}, db: db}
}

func (s *scene) serveTeller(fn func(f *heddle.Flow, arg string) (string, error)) {
	s.work(heddle.WorkerConfig{Logger: s.logged.logger()}, func(w *heddle.Worker) {
		collector.Handle(w, collect)
		teller.Handle(w, fn)
	})
}

func (s *scene) untilOutboxHas(rows int, where string) {
	s.t.Helper()
	s.until(fmt.Sprint(rows, " rows in the outbox"), func() bool { return s.count(`SELECT count(*) FROM outbox WHERE `+where) == rows })
}

func TestAFullMailboxDelaysOnlyItsSenders(t *testing.T) {
	s := openScene(t)
	s.serveTeller(func(f *heddle.Flow, what string) (string, error) {
		switch what {
		case "large":
			item.Tell(f, "full", "large"+strings.Repeat(".", 1000))
			return item.Tell(f, "full", "small").Get()
		case "free":
			bell.Tell(f, "full", 1)
			return item.Tell(f, "free", what).Get()
		case "impatient":
			told := item.Tell(f, "full", what)
			f.First("room", told, leave)
			told.Cancel()
			return told.Get()
		}
		return item.Tell(f, "full", what).Get()
	})
	full, free := s.submit(collector.Job(3, heddle.JobOptions{Unique: "full"})), s.submit(collector.Job(1, heddle.JobOptions{Unique: "free"}))
	s.ok(item.Post(s.ctx, full, "first"))
	const ballast = 16<<20 - 100
	addBytes := func(bytes int) {
		s.ok(errorOf(s.db.Exec(s.ctx, `UPDATE mailboxes SET bytes = bytes + $1 WHERE signal = 'item'`, bytes)))
	}
	addBytes(ballast)
	waiting := s.submit(teller.Job("large"))
	s.untilOutboxHas(2, "delayed")
	s.until("the explanation", func() bool {
		return strings.Contains(fmt.Sprint(waiting.Explain(s.ctx, "")), "the recipient's mailbox is full")
	})

	stopped, forced, impatient := s.submit(teller.Job("x")), s.submit(teller.Job("y")), s.submit(teller.Job("impatient"))
	s.untilOutboxHas(5, "delayed")
	s.ends(s.submit(teller.Job("free")), heddle.Succeeded)
	s.collected(free, "free")
	s.ok(errors.Join(stopped.Cancel(s.ctx), forced.ForceCancel(s.ctx), leave.Post(s.ctx, impatient, heddle.None{})))
	s.ends(stopped, heddle.Cancelled)
	s.ends(impatient, heddle.Failed)
	s.untilOutboxHas(2, "true")

	addBytes(-ballast)
	s.ends(waiting, heddle.Succeeded)
	s.retry(forced, heddle.RetryOptions{})
	s.ends(forced, heddle.Succeeded)
	s.collected(full, "first large small")
	if n := s.count(`SELECT count(*) FROM messages WHERE workflow_id = $1 AND signal = 'item'`, full.ID()); n != 4 {
		t.Errorf("%d items have arrived, want 4", n)
	}
}

func TestALockedFlowDelaysOnlyItsOwnDeliveries(t *testing.T) {
	s := openScene(t)
	locked := s.submit(collector.Job(2, heddle.JobOptions{Unique: "locked"}))
	s.submit(collector.Job(1, heddle.JobOptions{Unique: "free"}))
	s.serveTeller(reachOut)
	lock := func(run *heddle.Run) (unlock func()) {
		s.until("the flow to park", func() bool {
			return s.count(`SELECT count(*) FROM jobs WHERE workflow_id = $1 AND state = 0`, run.ID()) == 1
		})
		tx := must(s.db.Begin(s.ctx))
		unlock = func() { _ = tx.Rollback(s.ctx) }
		t.Cleanup(unlock)
		s.ok(errorOf(tx.Exec(s.ctx, `SELECT FROM jobs WHERE workflow_id = $1 FOR UPDATE`, run.ID())))
		return unlock
	}
	unlockRecipient := lock(locked)
	sender := s.submit(teller.Job("tell locked"))
	unlockSender := lock(sender)
	s.ends(s.submit(teller.Job("tell free")), heddle.Succeeded)
	unlockRecipient()
	s.ends(s.submit(teller.Job("tell locked")), heddle.Succeeded)
	s.collected(locked, " ")
	unlockSender()
	s.ends(sender, heddle.Succeeded)
	if got, err := teller.ResultOf(s.ctx, sender, ""); got != "ok" {
		t.Errorf("the locked sender has got %q, %v", got, err)
	}
}

// A leader may die before it has marked a row as delivered, or between that and the answer.
func TestInterruptedDeliveriesHappenOnce(t *testing.T) {
	s := openScene(t)
	s.ok(errorOf(s.db.Exec(s.ctx, `CREATE SEQUENCE marks; CREATE SEQUENCE answers;
		CREATE FUNCTION interrupt() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF nextval(TG_ARGV[0]) IN (1, 3, 5) THEN RAISE query_canceled; END IF;
			RETURN NULL;
		END $$;
		CREATE TRIGGER marks AFTER UPDATE OF delivered_to ON outbox EXECUTE FUNCTION interrupt('marks');
		CREATE TRIGGER answers AFTER DELETE ON outbox EXECUTE FUNCTION interrupt('answers')`)))
	var want []string
	for i := range 600 {
		want = append(want, strconv.Itoa(i))
	}
	s.serveTeller(func(f *heddle.Flow, _ string) (string, error) {
		id, err := collector.Detach(f, len(want))
		item.TellOrStart(f, collector.Job(1, heddle.JobOptions{Unique: "started"}), "once")
		for _, value := range want {
			item.TellAt(f, id, value)
		}
		return id, err
	})
	id, err := teller.Call(s.ctx, s.c, "")
	s.ok(err)
	if flows, messages := s.count(`SELECT count(*) FROM jobs`), s.count(`SELECT count(*) FROM messages`); flows != 2 || messages != len(want)+1 {
		t.Errorf("%d open flows and %d messages", flows, messages)
	}
	s.collected(s.c.Run(id), strings.Join(want, " "))
}

// The answer comes while the round is still running. The round then writes the call again, and parks for it.
func TestAnAnswerDuringTheRoundIsKept(t *testing.T) {
	s := openScene(t)
	other := s.submit(collector.Job(1))
	s.serveTeller(func(f *heddle.Flow, id string) (string, error) {
		told := item.TellAt(f, id, "early")
		_ = heddle.DoStep(f, "slow", func(context.Context) error {
			s.note("slow")
			s.untilOutboxHas(0, "true")
			return nil
		})
		return told.Get()
	})
	if address, err := teller.Call(s.ctx, s.c, other.ID()); address != other.ID()+"/1" {
		t.Errorf("%q, %v", address, err)
	}
	s.is(t, "slow")
	s.collected(other, "early")
}

func TestTellAndDetachObeyTheWorkersToken(t *testing.T) {
	t.Parallel()
	secrets := map[string]string{}
	var file string
	for name, role := range map[string]engine.Role{"ops": engine.RoleOperator, "plain": engine.RoleWorker, "any": engine.RoleSubmittingWorker, "scoped": engine.RoleSubmittingWorker} {
		secret, line, err := engine.NewToken(name, role)
		if err != nil {
			t.Fatal(err)
		}
		secrets[name] = secret
		file += strings.TrimSpace(line) + map[string]string{"scoped": " queues=scoped"}[name] + "\n"
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	p := openWith(t, func(c *engine.Config) { c.Tokens = tokens })
	for _, name := range []string{"plain", "any", "scoped", "ops"} {
		p.c = must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Token: secrets[name], Logger: p.log.logger()}))
		t.Cleanup(p.c.Close)
		p.work(heddle.WorkerConfig{Queues: []string{name}}, func(w *heddle.Worker) { teller.Handle(w, reachOut) })
	}
	p.submit(collector.Job(1, heddle.JobOptions{Unique: "far"}))
	p.submit(collector.Job(1, heddle.JobOptions{Unique: "near", Queue: "scoped"}))
	const needsRole, outOfScope = "give its token the role worker+submitter", "cannot use the queue"
	for _, c := range []struct{ token, action, want string }{
		{"plain", "self", "ok"}, {"plain", "tell far", needsRole}, {"plain", "detach", needsRole}, {"plain", "start", needsRole},
		{"any", "tell far", "ok"}, {"any", "detach", "ok"},
		{"scoped", "tell near", "ok"}, {"scoped", "tell far", "denied"}, {"scoped", "tell nobody", "missing"},
		{"scoped", "detach scoped", "ok"}, {"scoped", "start scoped", "ok"}, {"scoped", "join far", "denied"},
		{"scoped", "detach", outOfScope}, {"scoped", "start", outOfScope},
	} {
		run := p.submit(teller.Job(c.action, heddle.JobOptions{Queue: c.token}))
		var got string
		p.until(fmt.Sprint(c), func() bool {
			got, _ = teller.ResultOf(p.ctx, run, "")
			if why := fmt.Sprint(run.Explain(p.ctx, "")); strings.Contains(why, "stuck") {
				got = why
			}
			return got != ""
		})
		if isStuck := strings.Contains(c.want, " "); got != c.want && (!isStuck || !strings.Contains(got, c.want)) {
			t.Errorf("%+v: %s", c, got)
		}
		p.ok(run.ForceCancel(p.ctx))
	}
}

// reachOut does what its argument says, and returns the answer as a word.
func reachOut(f *heddle.Flow, action string) (_ string, err error) {
	switch verb, object, _ := strings.Cut(action, " "); verb {
	case "self":
		_, err = item.TellAt(f, f.Address(), "").Get()
	case "tell":
		_, err = item.Tell(f, object, "").Get()
	case "detach":
		_, err = collector.Detach(f, 1, heddle.JobOptions{Queue: object})
	case "join":
		_, err = collector.Detach(f, 1, heddle.JobOptions{Queue: "scoped", Unique: object})
	case "start":
		_, err = item.TellOrStart(f, collector.Job(1, heddle.JobOptions{Queue: object, Unique: f.ID()}), "").Get()
	}
	if errors.Is(err, heddle.ErrDenied) {
		return "denied", nil
	}
	return fateOf("", err), nil
}

func TestTellAndDetachPassMiddlewareOnce(t *testing.T) {
	s := openScene(t)
	s.c = must(heddle.NewClient(heddle.ClientConfig{
		Addrs: []string{s.addr},
		Middleware: []func(heddle.SubmitFunc) heddle.SubmitFunc{func(next heddle.SubmitFunc) heddle.SubmitFunc {
			return func(ctx context.Context, w heddle.Work) (*heddle.Run, error) {
				if w.(heddle.Job).Options().Queue == "closed" {
					return nil, errors.New("closed")
				}
				run, err := next(ctx, w)
				if err == nil && strings.Contains(w.(heddle.Job).Kind(), collector.Name()) {
					s.note(run.ID())
				}
				return run, err
			}
		}},
		MessageMiddleware: []func(heddle.MessageFunc) heddle.MessageFunc{func(next heddle.MessageFunc) heddle.MessageFunc {
			return func(ctx context.Context, m heddle.OutgoingMessage) error {
				s.note(m.Method)
				m.Headers["trace"] = "t-17"
				return next(ctx, m)
			}
		}},
	}))
	t.Cleanup(s.c.Close)
	s.serveTeller(func(f *heddle.Flow, _ string) (string, error) {
		_ = s.step(f, fateOf(collector.Detach(f, 0, heddle.JobOptions{Queue: "closed"})))
		id, err := collector.Detach(f, 1)
		item.TellAt(f, id, "")
		return id, err
	})
	id, err := teller.Call(s.ctx, s.c, "")
	s.ok(err)
	s.is(t, "refused "+id+" Tell")
	if s.count(`SELECT count(*) FROM messages WHERE position('t-17' IN headers) > 0`) != 1 {
		t.Error("the message lacks its header")
	}
}

package manual

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/emersion/go-smtp"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/test/harness"
)

var (
	sqlBlock    = regexp.MustCompile("(?ms)^```sql\n(.*?)^```$")
	psqlCommand = regexp.MustCompile(`(?m)^psql .* -c "([^"]+)"`)
)

// buildGuideProgram copies the campaign guide's blocks into one file, as its reader does, and returns the built program.
func buildGuideProgram(t *testing.T) string {
	t.Helper()
	text, _, _ := strings.Cut(read(t, "campaigns.md"), "\n## Running the campaign")
	var source []byte
	for _, block := range goBlock.FindAllStringSubmatch(text, -1) {
		source = append(source, block[1]...)
	}
	program := filepath.Join(t.TempDir(), "shop")
	write(t, program+".go", source)
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// guideShop runs the guide's program with a real engine, database and mail server.
type guideShop struct {
	t        *testing.T
	db       *pgx.Conn
	programs map[string]string
	env      []string
}

func newGuideShop(t *testing.T, mailServer string) *guideShop {
	t.Helper()
	dsn := pgtest.DSN(t)
	db, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close(t.Context()) })
	s := &guideShop{t: t, db: db, programs: map[string]string{"shop": buildGuideProgram(t), "heddle": harness.Program(t, "cmd/heddle")}}
	s.env = append(os.Environ(), "DATABASE_URL="+dsn, "HEDDLE_ENGINE="+startEngine(t), "SMTP_ADDR="+mailServer, "SMTP_SECURITY=none")
	s.sql(sqlBlock.FindStringSubmatch(read(t, "campaigns.md"))[1])
	return s
}

func (s *guideShop) sql(statements string) {
	s.t.Helper()
	if _, err := s.db.Exec(s.t.Context(), statements); err != nil {
		s.t.Fatal(err)
	}
}

func (s *guideShop) start(line string) *exec.Cmd {
	s.t.Helper()
	words := strings.Fields(line)
	cmd := exec.CommandContext(s.t.Context(), s.programs[words[0]], words[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.env, s.t.Output(), s.t.Output()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() }) // it has been waited for, or the test's context has killed it
	return cmd
}

func (s *guideShop) run(lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		if err := s.start(line).Wait(); err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
	}
}

func (s *guideShop) output(line string) string {
	s.t.Helper()
	words := strings.Fields(line)
	cmd := exec.CommandContext(s.t.Context(), s.programs[words[0]], words[1:]...)
	cmd.Env = s.env
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s: %v", line, err)
	}
	return string(out)
}

func (s *guideShop) terminate(worker *exec.Cmd) {
	s.t.Helper()
	if err := worker.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
}

// The guide's trial sends through the built-in worker, which heddle dev connects to its own mail server.
func TestCampaignGuideTrial(t *testing.T) {
	t.Parallel()
	rounds.Usual(t)
	inbox := mailtest.ServeInbox(t)
	s := newGuideShop(t, "dev")
	statements := psqlCommand.FindAllStringSubmatch(read(t, "campaigns.md"), 2)
	addCustomers, buyAndUnsubscribe := statements[0][1], statements[1][1]
	builtIn := s.start("heddle worker run --smtp-security none --smtp-from heddle@example.com --smtp-addr " + inbox.Addr)
	worker := s.start("shop work")

	s.sql(addCustomers)
	s.run("heddle limit set smtp/shop --running 5 --rate 10/1s", "shop start spring", "heddle watch spring/offers --timeout 2m")
	s.sql(buyAndUnsubscribe)
	s.run("heddle trigger spring/wait", "heddle watch spring --timeout 2m")
	for _, w := range []*exec.Cmd{worker, builtIn} {
		s.terminate(w)
		if err := w.Wait(); err != nil {
			t.Error(err)
		}
	}

	var got []string
	for _, raw := range inbox.Mails {
		m := mailtest.Read(t, raw)
		name, _, _ := strings.Cut(strings.TrimPrefix(m.Get("To"), "<"), "@")
		got = append(got, m.Subject+" to "+name)
	}
	slices.Sort(got)
	want := []string{"Campaign report: spring to team", "Last chance to cat", "Spring sale to ann", "Spring sale to bob", "Spring sale to cat"}
	if !slices.Equal(got, want) {
		t.Errorf("the inbox has %q, want %q", got, want)
	}
}

// The commands are those of the guide's table, which all name the second customer.
func TestCampaignGuideHelpsOneCustomer(t *testing.T) {
	t.Parallel()
	rounds.Usual(t)
	_, section, _ := strings.Cut(read(t, "campaigns.md"), "\n## Helping one customer")
	commands := regexp.MustCompile("`(heddle [^`]+)` \\|").FindAllStringSubmatch(section, -1)
	if len(commands) != 4 {
		t.Fatalf("the table has %d commands, want those that resend, retry, trigger and skip", len(commands))
	}
	resend, retry, trigger, skip := commands[0][1], commands[1][1], commands[2][1], commands[3][1]
	const watch = "heddle watch spring/offers --timeout 2m"
	inbox := mailtest.ServeInbox(t)
	s := newGuideShop(t, inbox.Addr)
	s.sql(`INSERT INTO customers SELECT i, i || '@example.org', 'Kim' FROM generate_series(1, 10) i;
		UPDATE customers SET email = 'nobody@example.org' WHERE id = 3`)
	worker := s.start("shop work")
	s.run("shop start spring", watch)

	s.sql("UPDATE customers SET email = 'bob@example.org' WHERE id = 3")
	s.run(retry, watch, resend, watch)
	s.sql("UPDATE customers SET email = 'nobody@example.org' WHERE id = 3")
	s.run(resend, watch, skip, watch)
	s.sql("UPDATE customers SET email = 'busy@example.org' WHERE id = 3")
	s.run(resend)
	await.Until(t, "the email is waiting to retry", func() bool { return s.output("heddle list kind:send --state retryable -q") != "" })
	s.sql("UPDATE customers SET email = 'bob@example.org' WHERE id = 3")
	s.run(trigger, watch)
	s.terminate(worker)
	if err := worker.Wait(); err != nil {
		t.Error(err)
	}

	got := map[string]int{}
	for _, raw := range inbox.Mails {
		got[mailtest.Read(t, raw).Get("To")]++
	}
	if len(got) != 10 || len(inbox.Mails) != 12 || got["<bob@example.org>"] != 3 {
		t.Errorf("the inbox has %v, want three offers for Bob and one for everybody else", got)
	}
}

func TestCampaignGuideSurvivesASecondCampaignAndADeploy(t *testing.T) {
	t.Parallel()
	rounds.Usual(t)
	const customers = 100
	// The server stalls at the tenth email, so that the deploy happens while emails are in flight.
	stalled, released := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	inbox := mailtest.ServeInbox(t, func(b *mailtest.Inbox, _ *smtp.Server) {
		recipients := 0
		b.Refuse = func(string) *smtp.SMTPError {
			recipients++
			if recipients == 10 {
				close(stalled)
				<-released
			}
			return nil
		}
	})
	s := newGuideShop(t, inbox.Addr)
	s.sql(fmt.Sprintf(`INSERT INTO customers SELECT i, i || '@example.org', 'Kim' FROM generate_series(1, %d) i;
		INSERT INTO customers VALUES (0, 'nobody@example.org', 'Gone')`, customers))
	if s.start("shop start sprnig").Wait() == nil {
		t.Error("a misspelled campaign was started")
	}
	s.run("heddle limit set smtp/shop --running 5", "shop start spring")
	oldWorker := s.start("shop work")
	await.Receive(t, "the tenth email", stalled)
	s.sql("INSERT INTO campaigns VALUES ('summer', 'Summer sale', 'Iced tea is here.', 'Summer ends', 'Order today.')")
	s.run("shop start summer", "shop start spring")
	s.terminate(oldWorker)
	release()
	newWorker := s.start("shop work")
	if err := oldWorker.Wait(); err != nil {
		t.Errorf("the old worker did not shut down gracefully: %v", err)
	}
	s.run("heddle watch spring/offers --timeout 2m", "heddle watch summer/offers --timeout 2m")
	s.sql(`INSERT INTO purchases VALUES ('spring', 1), ('summer', 2), ('summer', 3);
		UPDATE customers SET subscribed = false WHERE id = 4; DELETE FROM customers WHERE id = 5`)
	s.run("heddle trigger spring/wait", "heddle trigger summer/wait", "heddle watch spring --timeout 2m", "heddle watch summer --timeout 2m")
	s.terminate(newWorker)
	if err := newWorker.Wait(); err != nil {
		t.Error(err)
	}

	want := map[string]int{"Campaign report: spring to team": 1, "Campaign report: summer to team": 1}
	for subject, omitted := range map[string][]int{"Spring sale": nil, "Summer sale": nil, "Last chance": {1, 4, 5}, "Summer ends": {2, 3, 4, 5}} {
		for id := 1; id <= customers; id++ {
			if !slices.Contains(omitted, id) {
				want[fmt.Sprint(subject, " to ", id)] = 1
			}
		}
	}
	got, bodies, lastArrival := map[string]int{}, map[string]string{}, map[string]int{}
	var subjects []string
	for i, raw := range inbox.Mails {
		m := mailtest.Read(t, raw)
		name, _, _ := strings.Cut(strings.TrimPrefix(m.Get("To"), "<"), "@")
		got[m.Subject+" to "+name]++
		bodies[m.Subject], lastArrival[m.Subject], subjects = m.Bodies["text/plain"], i, append(subjects, m.Subject)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the inbox has %v", got)
	}
	if first := slices.Index(subjects, "Summer sale"); first > lastArrival["Spring sale"]-10 {
		t.Errorf("the second campaign waited for %d emails of the first", first)
	}
	for _, line := range []string{"offers: 100 sent, 0 skipped, 1 failed", "customer 0: mail server", "[recipient]: 550 5.1.1", "reminders: 97 sent, 0 skipped, 0 failed"} {
		if report := bodies["Campaign report: spring"]; !strings.Contains(report, line) {
			t.Errorf("the report lacks %q:\n%s", line, report)
		}
	}
}

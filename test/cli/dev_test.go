package cli

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/test/harness"
)

// devProcess is a running heddle dev.
type devProcess struct {
	*transcript
	cmd *exec.Cmd
	url string
}

func startDev(t *testing.T, dir string, flags ...string) *devProcess {
	t.Helper()
	self := harness.Program(t, "cmd/heddle")
	d := &devProcess{transcript: &transcript{}, cmd: exec.Command(self, append([]string{"dev", "--data-dir", dir, "--listen", "127.0.0.1:0"}, flags...)...)}
	d.cmd.Stdout, d.cmd.Stderr = d.transcript, d.transcript
	d.cmd.Env = append(os.Environ(), "HEDDLE_ENGINE=prod", "HEDDLE_TOKEN=for-prod") // neither is meant for it
	// A program inherits the signals that its parent ignores, as under nohup, but not those that its parent handles.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	err := d.cmd.Start()
	signal.Stop(hangups)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if d.cmd.ProcessState == nil {
			d.stop(t, syscall.SIGINT)
		}
	})
	d.await(t, "In another terminal")
	d.url = d.find(`is ready: (\S+)`)
	return d
}

func (d *devProcess) find(pattern string) string {
	return regexp.MustCompile(pattern).FindStringSubmatch(d.String())[1]
}

func (d *devProcess) stop(t *testing.T, with syscall.Signal) {
	t.Helper()
	if err := d.cmd.Process.Signal(with); err != nil {
		t.Error(err)
	}
	giveUp := time.AfterFunc(await.Patience, func() { _ = d.cmd.Process.Kill() }) // Wait then returns an error
	defer giveUp.Stop()
	if err := d.cmd.Wait(); err != nil && with != syscall.SIGKILL {
		t.Errorf("%v\n%s", err, d)
	}
}

func (d *devProcess) wantCaught(t *testing.T, text string) {
	t.Helper()
	res, err := http.Get(d.find(`Read them at (\S+)`))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if page, _ := io.ReadAll(res.Body); !strings.Contains(string(page), text) {
		t.Errorf("the page lacks %q:\n%s", text, page)
	}
}

// devDir returns a data directory for heddle dev. Unlike t.TempDir, another user can enter it: as root, Postgres runs as one.
func devDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "heddle-dev-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestDev(t *testing.T) {
	t.Parallel()
	dir := devDir(t)
	const mail = "submit smtp to=ada@example.com subject=Hello text=Hello "
	sent, server := startRelay(t)
	realFlags := []string{"--smtp-addr", server, "--smtp-security", "none", "--smtp-from", "news@example.com"}

	d := startDev(t, dir, "--session-ttl", "1s", "--allow-exec", "echo=/bin/echo")
	pgtest.Exec(t, d.find(`Its database is at (\S+)`), "SELECT FROM heddle.heddle_jobs")
	wantSaid(t, d.url, mail+"--wait", exitDone, "catches these emails and does not send them")
	wantSaid(t, d.url, `submit exec program=echo args:=["passed"] --wait`, exitDone, "passed")
	wantSaid(t, d.url, "run ../../examples/files/offer.yaml", exitUsage, "start heddle dev with --allow-run /", "nothing was submitted")
	trial := strings.TrimSpace(wantSaid(t, d.url, mail+"--at 1h --unique spring -q", exitDone).out)
	wantSaid(t, "", "dev --listen 127.0.0.1:0 --data-dir "+dir, exitRefused, `"heddle dev" is probably running already`)

	// Its Postgres stays behind.
	d.stop(t, syscall.SIGKILL)
	d = startDev(t, dir, "--listen", porttest.Addrs(t, 1)[0])
	d.wantCaught(t, "1 email caught")

	pid, err := os.ReadFile(filepath.Join(dir, "caught", "postgres", "data", "postmaster.pid"))
	if err != nil {
		t.Fatal(err)
	}
	postgres, _ := strconv.Atoi(strings.Fields(string(pid))[0])
	watching, _, watched := background(t, "watch", trial, "-e", d.url)
	watching.await(t, "the job is due at")
	if postgres <= 1 || syscall.Kill(postgres, syscall.SIGKILL) != nil {
		t.Fatalf("cannot kill the Postgres of %q", pid)
	}
	d.await(t, "postgres has crashed; starting it again")
	d.stop(t, syscall.SIGHUP)
	watching.await(t, "the engine is not responding")
	caughtURL := d.url

	// The trial neither goes to the real server, nor holds the key of the real mail.
	d = startDev(t, dir, realFlags...)
	d.await(t, "REALLY SENT, through "+server)
	wantSaid(t, d.url, "show "+trial, exitRefused, "not found")
	if got := wantSaid(t, d.url, mail+"--unique spring --wait", exitDone); sent.count() != 1 || strings.Contains(got.err, "catches") {
		t.Errorf("%d mails were sent: %+v", sent.count(), got)
	}
	halfSent := strings.TrimSpace(wantSaid(t, d.url, mail+"--at 1h -q", exitDone).out)
	d.stop(t, syscall.SIGTERM)

	// The real work does not continue into the catcher.
	wantSaid(t, "", "dev --listen 127.0.0.1:0 --data-dir "+dir, exitRefused, "was used to send real emails", "start with --smtp-addr "+server, "--catch-mail")
	d = startDev(t, dir, append(realFlags, "--catch-mail", "--listen", strings.TrimPrefix(caughtURL, "http://"))...)
	wantSaid(t, d.url, "show "+halfSent, exitRefused, "not found")
	wantSaid(t, d.url, "trigger "+trial, exitDone)
	if code := await.Receive(t, "the end of watch", watched); code != exitDone || sent.count() != 1 {
		t.Errorf("%d mails were sent; exit code of watch: %d\n%s", sent.count(), code, watching)
	}
	d.wantCaught(t, "2 emails caught")
}

// A wrong command line starts nothing.
func TestDevRefuses(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	for flags, says := range map[string]string{
		"--smtp-user shop":             "--smtp-user shop needs --smtp-addr",
		"--smtp-addr smtp.example.com": `--smtp-addr: "smtp.example.com" is not host:port`,
		"--smtp-from nobody":           "--smtp-from",
		"--slots 0":                    "--slots: 0 is not between",
		"--mail-listen :7401":          "is not a loopback address",
	} {
		wantSaid(t, "", "dev --data-dir "+dir+" "+flags, exitRefused, says)
	}
	wantSaid(t, "", "dev --data-dir "+dir+" --slots many", exitUsage, `invalid value "many"`)
	wantSaid(t, "", "engine serve", exitRefused, "heddle engine: --postgres (or HEDDLE_POSTGRES) is required")
	wantSaid(t, "", "worker run -slots 0", exitRefused, "heddle worker run: --slots")
	if _, err := os.Stat(dir); err == nil {
		t.Error("the data directory was created")
	}
}

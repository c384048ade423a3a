package proxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.MainIn(m, "deploy/proxy")) }

// limit is far beyond what anything takes on a busy machine.
const limit = time.Minute

// startEngine runs an engine for one test.
func startEngine(t *testing.T, change func(*engine.Config)) *engine.Engine {
	t.Helper()
	c := engine.DefaultConfig()
	c.Postgres, c.Ephemeral, c.Listen = enginetest.Database(t), true, porttest.Addrs(t, 1)[0]
	c.Logger = slog.New(slog.DiscardHandler)
	if change != nil {
		change(&c)
	}
	e, err := engine.New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return e
}

// scratch is a directory that a proxy may use, whoever it runs as.
func scratch(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "heddle-proxy-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// launch runs a server until the test ends, and returns when it listens at addr. kill ends it earlier, as a crash does.
// If the test fails, it logs the server's output.
func launch(t *testing.T, addr string, cmd *exec.Cmd) (kill func()) {
	t.Helper()
	var out logtest.Log
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = time.Second // its children may keep the output open
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // it is told to stop
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		select {
		case <-ended:
		case <-time.After(limit):
			_ = cmd.Process.Kill()
			<-ended
		}
		if t.Failed() {
			t.Logf("output of %s at %s:\n%s", cmd.Path, addr, out.String())
		}
	})
	if err := awaitListener(addr, ended); err != nil {
		t.Fatalf("%s does not listen at %s: %v", cmd.Path, addr, err)
	}
	return func() {
		_ = cmd.Process.Kill() // it may have ended
		<-ended
	}
}

// awaitListener waits until somebody listens at an address, or has ended.
func awaitListener(addr string, ended <-chan struct{}) error {
	return await.PollFor(await.Patience, func() error {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
			return nil
		}
		select {
		case <-ended:
			return await.Abort(errors.New("it has ended"))
		default:
			return err
		}
	})
}

func portOf(t *testing.T, addr string) string {
	t.Helper()
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// nginx runs nginx with servers in its http section. Its workers run as user,
// if this process may decide that.
func nginx(t *testing.T, addr, user, servers string) {
	t.Helper()
	path, dir := installed.Program(t, "nginx"), scratch(t)
	var temp strings.Builder
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&temp, "%s_temp_path %s/%s;\n", kind, dir, kind)
	}
	config := filepath.Join(dir, "nginx.conf")
	write(t, config, fmt.Sprintf("user %s;\ndaemon off;\npid %s/pid;\nerror_log stderr;\nevents {}\nhttp {\naccess_log off;\n%s%s}\n", user, dir, temp.String(), servers))
	launch(t, addr, exec.Command(path, "-e", "stderr", "-p", dir, "-c", config))
}

// haproxy runs HAProxy with the given sections.
func haproxy(t *testing.T, addr, global, sections string) {
	t.Helper()
	path, dir := installed.Program(t, "haproxy"), scratch(t)
	config := filepath.Join(dir, "haproxy.cfg")
	write(t, config, "global\n"+global+"\n"+sections)
	launch(t, addr, exec.Command(path, "-f", config))
}

// caddy runs Caddy with a Caddyfile.
func caddy(t *testing.T, addr, file string) {
	t.Helper()
	path, dir := installed.Program(t, "caddy"), scratch(t)
	config := filepath.Join(dir, "Caddyfile")
	write(t, config, "{\nadmin off\nauto_https disable_redirects\n}\n"+file)
	cmd := exec.Command(path, "run", "--adapter", "caddyfile", "--config", config)
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
	launch(t, addr, cmd)
}

// apache runs Apache as Debian does, with further directives.
func apache(t *testing.T, addr, directives string) {
	t.Helper()
	path, dir := installed.Program(t, "apache2"), scratch(t)
	var config strings.Builder
	for _, module := range []string{"mpm_event", "authz_core", "proxy", "proxy_http"} {
		fmt.Fprintf(&config, "LoadModule %s_module /usr/lib/apache2/modules/mod_%[1]s.so\n", module)
	}
	fmt.Fprintf(&config, "ServerRoot %s\nDefaultRuntimeDir %[1]s\nPidFile %[1]s/pid\nErrorLog /dev/stderr\nServerName heddle.example.com\nListen %s\n%s\n", dir, addr, directives)
	write(t, filepath.Join(dir, "apache2.conf"), config.String())
	launch(t, addr, exec.Command(path, "-D", "FOREGROUND", "-f", filepath.Join(dir, "apache2.conf")))
}

// visitor calls an API with JSON, as curl does.
type visitor struct {
	*http.Client
	base string
	host string // that it asks for; "": that of the address
	head http.Header
}

// newVisitor trusts the certificates of ca, if there is one, and speaks HTTP/2
// where it can.
func newVisitor(t *testing.T, base string, ca *porttest.Authority) *visitor {
	t.Helper()
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{}}
	if ca != nil {
		transport.TLSClientConfig = ca.Client()
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &visitor{Client: &http.Client{Transport: transport}, base: base, head: http.Header{}}
}

// at has the visitor reach every name at one address.
func (v *visitor) at(addr string) {
	v.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
}

// reply is an answer that was read and closed.
type reply struct{ *http.Response }

// ask sends a request and gives the whole answer.
func (v *visitor) ask(t *testing.T, method, path, body string) (reply, string) {
	t.Helper()
	res := v.open(t, method, path, body)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	return reply{res}, string(text)
}

// open sends a request; the caller closes the answer.
func (v *visitor) open(t *testing.T, method, path, body string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, v.base+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Host = v.host
	req.Header = v.head.Clone()
	if method == http.MethodPost && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	res, err := v.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// call calls a method of the API and reads the answer; code is that of an error.
func (v *visitor) call(t *testing.T, method, body string) (answer map[string]any, code string) {
	t.Helper()
	res, text := v.ask(t, http.MethodPost, "/heddle.v1."+method, body)
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		t.Fatalf("%s: %s: %q", method, res.Status, text)
	}
	code, _ = answer["code"].(string)
	return answer, code
}

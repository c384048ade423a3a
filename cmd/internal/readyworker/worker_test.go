package readyworker

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the log of handlers that run without a worker
	code := pgtest.Main(m)
	http.DefaultClient.CloseIdleConnections()
	systemNetwork.closeIdleConnections()
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

func none(string) string { return "" }

func parse(args []string, env func(string) string, stdout, stderr io.Writer) (config, error) {
	return Command{Name: "worker", Args: args, Env: env, Stdout: stdout, Stderr: stderr}.parse()
}

func run(ctx context.Context, args []string, env func(string) string, stdout, stderr io.Writer) error {
	return Command{Name: "worker", Args: args, Env: env, Stdout: stdout, Stderr: stderr}.Run(ctx)
}

func TestAMailWorkerHasMoreSlotsThanConnections(t *testing.T) {
	const server = "--smtp-addr=127.0.0.1:25"
	for _, c := range []struct {
		args               []string
		slotsVariable      string
		slots, connections int
	}{
		{args: nil, slots: 32, connections: 32},
		{args: []string{server}, slots: 64, connections: 32},
		{args: []string{server, "--smtp-connections=4"}, slots: 64, connections: 4},
		{args: []string{server, "--slots=32"}, slots: 32, connections: 32},
		{args: []string{server}, slotsVariable: "7", slots: 7, connections: 7},
		{args: []string{server, "--allow-exec=test=" + os.Args[0]}, slots: 32, connections: 32},
	} {
		env := map[string]string{"HEDDLE_SLOTS": c.slotsVariable}
		got, err := parse(c.args, func(name string) string { return env[name] }, io.Discard, io.Discard)
		if err != nil || got.slots != c.slots || got.mail.Connections != c.connections {
			t.Errorf("%q, %v: %d slots, %d connections, %v; want %d and %d", c.args, env, got.slots, got.mail.Connections, err, c.slots, c.connections)
		}
	}
}

func TestFlags(t *testing.T) {
	env := map[string]string{"HEDDLE_QUEUES": "a, b", "HEDDLE_SLOTS": "7", "HEDDLE_ENGINE": "http://x"}
	var out, errs bytes.Buffer
	c, err := parse([]string{"--slots", "9"}, func(k string) string { return env[k] }, &out, &errs)
	if err != nil || c.slots != 9 || len(c.queues) != 2 || c.queues[1] != "b" || c.engines[0] != "http://x" {
		t.Errorf("%+v, %v", c, err)
	}
	_, err = parse([]string{"--slots", "0", "--smtp-addr", "mail", "--smtp-security", "maybe", "--smtp-from", "me", "--queues", ",", "--stop-wait", "-1s", "--tls-ca", "worker.go"}, none, &out, &errs)
	for _, want := range []string{"--slots: 0", `--smtp-addr: "mail"`, `--smtp-security: "maybe"`, `--smtp-from: "me"`, "--queues is empty; name at least one queue, such as default", "--stop-wait: -1s", "--tls-ca: there is no PEM certificate in worker.go"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not name %s", err, want)
		}
	}
	_, err = parse([]string{"--smtp-addr", "mail.example.com:25", "--smtp-user", "ada", "--smtp-security", "none", "--smtp-helo", "my worker", "--max-body", "99"}, none, &out, &errs)
	for _, want := range []string{"--smtp-security=none would send the password unencrypted", `--smtp-helo: "my worker"`, "--max-body: 99"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not name %s", err, want)
		}
	}
	for _, args := range [][]string{{"--smtp-addr", "mail.example.com:25", "--smtp-allow-plaintext"}, {"--smtp-addr", "127.0.0.1:25"}, {"--smtp-addr", "localhost:25"}} {
		_, err = parse(append(args, "--smtp-user", "ada", "--smtp-security", "none"), none, &out, &errs)
		if err != nil {
			t.Errorf("%v: %v", args, err)
		}
	}
	_, err = parse([]string{"--smtp-addr", "mail.example.com:25", "--smtp-token-file", "token"}, none, &out, &errs)
	if err == nil || !strings.Contains(err.Error(), "--smtp-token-file needs --smtp-user") {
		t.Errorf("a token of nobody: %v", err)
	}
	env = map[string]string{"HEDDLE_SLOTS": "many"}
	_, err = parse(nil, func(k string) string { return env[k] }, &out, &errs)
	if err == nil || err.Error() != `HEDDLE_SLOTS="many": parse error; use a whole number` {
		t.Errorf("a bad value in the environment: %v", err)
	}
	if out.Len()+errs.Len() > 0 {
		t.Errorf("printed: %s%s", &out, &errs)
	}
}

// An engine whose certificate is signed by a CA of its owner's is served.
func TestOwnCA(t *testing.T) {
	called := make(chan struct{}, 100)
	engine := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case called <- struct{}{}:
		default:
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	engine.EnableHTTP2 = true
	engine.StartTLS()
	defer engine.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: engine.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, []string{"--engine", engine.URL, "--tls-ca", ca}, none, io.Discard, io.Discard)
	}()
	select {
	case <-called:
	case err := <-ended:
		t.Fatalf("ended: %v", err)
	}
	stop()
	await.Receive(t, "it ends", ended)
}

// A wrong command line is told once, with the usage; help is no error.
func TestUsage(t *testing.T) {
	for _, c := range []struct {
		arg  string
		want error
		out  string // on stdout
		err  string // on stderr
	}{
		{arg: "--help", want: flag.ErrHelp, out: "usage: worker"},
		{arg: "--speed", want: errUsage, err: "-speed"},
		{arg: "now", want: errUsage, err: `unexpected argument "now"`},
		{arg: "--allow-exec=sh", want: errUsage, err: `"sh" is not name=/absolute/path`},
	} {
		var out, errs bytes.Buffer
		if err := run(t.Context(), []string{c.arg}, none, &out, &errs); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", c.arg, err)
		}
		if !strings.Contains(out.String(), c.out) || (c.out == "") != (out.Len() == 0) {
			t.Errorf("%s: on stdout: %s", c.arg, &out)
		}
		if !strings.Contains(errs.String(), c.err) || (c.err == "") != (errs.Len() == 0) {
			t.Errorf("%s: on stderr: %s", c.arg, &errs)
		}
	}
}

func TestVersion(t *testing.T) {
	var out strings.Builder
	env := map[string]string{"HEDDLE_VERSION": "v0.9.0", "HEDDLE_SLOTS": "many"}
	cmd := Command{Name: "worker", Version: "v1.2.3", Args: []string{"--version"}, Env: func(name string) string { return env[name] }, Stdout: &out, Stderr: &out}
	if code := cmd.Main(t.Context()); code != 0 || !strings.HasPrefix(out.String(), "heddle worker v1.2.3 (go") {
		t.Errorf("exit code %d and %q", code, out.String())
	}
	delete(env, "HEDDLE_SLOTS")
	cmd.Args = nil
	if err := cmd.Check(); err != nil {
		t.Errorf("HEDDLE_VERSION keeps the worker from starting: %v", err)
	}
}

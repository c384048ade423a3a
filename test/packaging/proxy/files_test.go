// Package proxy holds the files for nginx, HAProxy and Caddy, and tests them with these programs.
package proxy

import (
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// site is the name that the files have.
const site = "heddle.example.com"

// adapt reads one of the files and puts the test's addresses in, each of which
// must be there.
func adapt(t *testing.T, name string, change ...string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	for i := 0; i < len(change); i += 2 {
		if !strings.Contains(text, change[i]) {
			t.Fatalf("%s does not have %q", name, change[i])
		}
		text = strings.ReplaceAll(text, change[i], change[i+1])
	}
	return text
}

// shippedHAProxy runs HAProxy with haproxy.cfg, whose server line it repeats for each engine.
func shippedHAProxy(t *testing.T, addr string, cert porttest.Files, engines ...string) {
	t.Helper()
	both := filepath.Join(scratch(t), "both.pem")
	write(t, both, adapt(t, cert.Cert)+adapt(t, cert.Key))
	file := adapt(t, "haproxy.cfg", ":443", addr, "/etc/ssl/heddle.example.com.pem", both)
	before, after, found := strings.Cut(file, "server a 127.0.0.1:7400")
	if !found {
		t.Fatal("haproxy.cfg does not have the server a")
	}
	options, after, _ := strings.Cut(after, "\n")
	var servers strings.Builder
	for i, engine := range engines {
		fmt.Fprintf(&servers, "server engine%d %s%s\n", i, engine, options)
	}
	haproxy(t, addr, asOther("user haproxy\ngroup haproxy"), before+servers.String()+after)
}

// withTokens has an engine ask for tokens, and gives that of an operator.
func withTokens(t *testing.T) (change func(*engine.Config), token string) {
	t.Helper()
	token, line, err := engine.NewToken("ada", engine.RoleOperator)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "tokens")
	write(t, file, line)
	return func(c *engine.Config) { c.Tokens = file }, token
}

// The files of this directory work as they are, but for names and addresses.
func TestFiles(t *testing.T) {
	change, token := withTokens(t)
	e := startEngine(t, change)
	ca := porttest.New(t)
	cert := ca.Issue(t, site, func(c *x509.Certificate) { c.DNSNames = []string{site} })

	const upstream = "127.0.0.1:7400"
	for name, start := range map[string]func(t *testing.T, addr string){
		"nginx": func(t *testing.T, addr string) {
			nginx(t, addr, "www-data", adapt(t, "nginx.conf", "listen 443", "listen "+addr, upstream, e.Addr(),
				"/etc/ssl/heddle.example.com.pem", cert.Cert, "/etc/ssl/heddle.example.com.key", cert.Key))
		},
		"HAProxy": func(t *testing.T, addr string) {
			shippedHAProxy(t, addr, cert, e.Addr())
		},
		"Caddy": func(t *testing.T, addr string) {
			caddy(t, addr, adapt(t, "Caddyfile", "\n"+site+" {", fmt.Sprintf("\nhttps://%s:%s {\nbind 127.0.0.1\ntls %s %s", site, portOf(t, addr), cert.Cert, cert.Key), upstream, e.Addr()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			addr := porttest.Addrs(t, 1)[0]
			start(t, addr)
			for _, prefix := range []string{"", "/heddle"} {
				t.Run("at "+prefix+"/", func(t *testing.T) {
					v := newVisitor(t, "https://"+net.JoinHostPort(site, portOf(t, addr))+prefix, ca)
					v.at(addr)
					look(t, v, prefix)
					logIn(t, v, prefix, token)
					submit(t, v)
					watch(t, v)
				})
			}
		})
	}
}

// HAProxy's checks need several seconds to notice that an engine is gone. Until then, calls must go to another engine.
func TestHAProxySkipsAnEngineThatHasJustStopped(t *testing.T) {
	stopped, running := startEngine(t, nil), startEngine(t, nil)
	ca, addr := porttest.New(t), porttest.Addrs(t, 1)[0]
	shippedHAProxy(t, addr, ca.Issue(t, site, nil), stopped.Addr(), running.Addr())
	v := newVisitor(t, "https://"+addr, ca)
	// The first server is checked at the start, and a server that fails its first check is removed at once.
	v.ask(t, http.MethodGet, "/healthz", "")
	if err := stopped.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		if res, text := v.ask(t, http.MethodGet, "/healthz", ""); res.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", res.Status, text)
		}
	}
}

// look opens the page and one of its files.
func look(t *testing.T, v *visitor, prefix string) {
	t.Helper()
	v.head.Set("Accept", "text/html")
	res, page := v.ask(t, http.MethodGet, "/workflows", "")
	if res.ProtoMajor != 2 || res.StatusCode != http.StatusOK || !strings.Contains(page, `<base href="`+prefix+`/">`) {
		t.Errorf("the page: %s %s\n%.500s", res.Proto, res.Status, page)
	}
	v.head.Del("Accept")
	if res, _ := v.ask(t, http.MethodGet, "/app.js", ""); res.StatusCode != http.StatusOK || !strings.Contains(res.Header.Get("Content-Type"), "javascript") {
		t.Errorf("a file of the page: %s, %s", res.Status, res.Header.Get("Content-Type"))
	}
	if a, code := v.call(t, "WorkflowService/List", "{}"); code != "unauthenticated" {
		t.Errorf("without a token: %v", a)
	}
}

// logIn does what the page does with a token, and goes on with the cookie.
func logIn(t *testing.T, v *visitor, prefix, token string) {
	t.Helper()
	v.head.Set("Origin", strings.TrimSuffix(v.base, prefix))
	v.head.Set("Sec-Fetch-Site", "same-origin")
	res, text := v.ask(t, http.MethodPost, "/heddle.v1.AccessService/Login", fmt.Sprintf(`{"token": %q}`, token))
	cookies := res.Cookies()
	if res.StatusCode != http.StatusOK || len(cookies) != 1 {
		t.Fatalf("login: %s: %s", res.Status, text)
	}
	if c := cookies[0]; !c.Secure || c.Path != prefix+"/" {
		t.Errorf("the cookie: %s", c)
	}
	v.head.Set("Cookie", cookies[0].Name+"="+cookies[0].Value)
	me, _ := v.call(t, "AccessService/WhoAmI", "{}")
	if base, _ := me["base"].(string); me["name"] != "ada" || base != prefix {
		t.Errorf("after the login: %v", me)
	}
}

// submit sends more than the megabyte that nginx takes by default.
func submit(t *testing.T, v *visitor) {
	t.Helper()
	args, err := json.Marshal(`"` + strings.Repeat("x", 900_000) + `"`)
	if err != nil {
		t.Fatal(err)
	}
	job := fmt.Sprintf(`{"job": {"kind": "k", "argsJson": %s}}`, args)
	a, code := v.call(t, "WorkflowService/Submit", fmt.Sprintf(`{"submissions": [%s, %[1]s, %[1]s]}`, job))
	if results, _ := a["results"].([]any); code != "" || len(results) != 3 {
		t.Errorf("3 jobs of 900 kB: %.500v", a)
	}
}

// watch reads the page's stream: each message comes when it is sent, while the
// stream stays open.
func watch(t *testing.T, v *visitor) {
	t.Helper()
	v.head.Set("Content-Type", "application/connect+json")
	defer v.head.Del("Content-Type")
	body := `{"view": {"overview": true}}`
	res := v.open(t, http.MethodPost, "/heddle.v1.LiveService/Watch", string(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))))+body)
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("the stream: %s", res.Status)
	}
	for range 2 {
		head := make([]byte, 5)
		if _, err := io.ReadFull(res.Body, head); err != nil {
			t.Fatalf("the stream: %v", err)
		}
		message := make([]byte, binary.BigEndian.Uint32(head[1:]))
		if _, err := io.ReadFull(res.Body, message); err != nil || head[0] != 0 || !strings.Contains(string(message), `"totals"`) {
			t.Fatalf("a message of the stream: %v: %d %.500s", err, head[0], message)
		}
	}
}

// Without TLS, and with an nginx that tells the engine nothing, people can still
// use the page: their browsers say from which origin a call comes, but not that
// it is the same one, and nginx puts another Host in.
func TestPageBehindPlainProxy(t *testing.T) {
	change, token := withTokens(t)
	e := startEngine(t, change)
	addr := porttest.Addrs(t, 1)[0]
	nginx(t, addr, "www-data", fmt.Sprintf("server {\nlisten %s;\nlocation / {\nproxy_pass http://%s;\n}\n}\n", addr, e.Addr()))
	v := newVisitor(t, "http://"+site, nil)
	v.at(addr)
	v.head.Set("Origin", "http://"+site)
	login := func() reply {
		res, _ := v.ask(t, http.MethodPost, "/heddle.v1.AccessService/Login", fmt.Sprintf(`{"token": %q}`, token))
		return res
	}
	if res := login(); res.StatusCode != http.StatusForbidden {
		t.Errorf("a form of any page: %s", res.Status)
	}
	v.head.Set("Connect-Protocol-Version", "1") // the page sends it with each call
	if res := login(); res.StatusCode != http.StatusOK || len(res.Cookies()) != 1 {
		t.Errorf("the page: %s", res.Status)
	}
	// To send that from another origin, a browser asks first.
	v.head.Set("Origin", "http://evil.example")
	v.head.Set("Access-Control-Request-Method", "POST")
	v.head.Set("Access-Control-Request-Headers", "connect-protocol-version, content-type")
	res, _ := v.ask(t, http.MethodOptions, "/heddle.v1.AccessService/Login", "")
	for name := range res.Header {
		if strings.HasPrefix(name, "Access-Control-Allow-") {
			t.Errorf("another page gets leave to call: %s: %s", name, res.Header.Get(name))
		}
	}
}
